#include "cli/backup/backup_lambdas.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/backup/backup_file.h"
#include "cli/common/temporary.h"
#include "core/base/crc.h"
#include "protocol/lambda/files/bundle.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/run.h"
#include "protocol/lambda/waiting.h"
#include "protocol/text/hex.h"

void backup_lambdas_free(struct backup_lambdas *self)
{
    json_decref(self->begin);
    json_decref(self->files);
    json_decref(self->parked);
    json_decref(self->sources);
    json_decref(self->state);
    json_decref(self->waiting);
    json_decref(self->fan_ins);
    json_decref(self->wheels);
    json_decref(self->needs);
    if (self->spool != NULL)
        (void)fclose(self->spool);
    *self = (struct backup_lambdas){.keep = self->keep};
}

void backup_lambdas_start(struct backup_lambdas *self, json_t *begin)
{
    backup_lambdas_free(self);
    self->begin = json_incref(begin);
    self->files = cli_must(json_object());
    self->parked = cli_must(json_object());
    self->sources = cli_must(json_object());
    self->waiting = cli_must(json_object());
    self->waiting_ns = backup_time(begin, "at_ns");
    self->fan_ins = cli_must(json_object());
    self->state = cli_must(json_object());
    self->wheels = cli_must(json_object());
    self->needs = cli_must(json_object());
}

static void put_bytes(const struct backup_lambdas *self, json_t *object, const char *name,
                      const struct backup_view *view)
{
    json_t *bytes = cli_must(json_stringn_nocheck(view->value, self->keep ? view->record.value_size : 0));
    if (json_object_set_new(object, name, bytes) != 0)
        cli_must(NULL);
}

static void note_needs(struct backup_lambdas *self, const char *name, const struct backup_view *view)
{
    char error[BUNDLE_ERROR_BYTES], key[WHEELS_KEY_BYTES];
    struct bundle bundle;
    if (!bundle_is(view->value, view->record.value_size) ||
        !bundle_open(&bundle, view->value, view->record.value_size, error))
        return;
    json_t *chunks = cli_must(json_object());
    for (const struct wheel *wheel = bundle.wheels; wheel != NULL && wheel->name != NULL; wheel++)
        for (uint32_t i = 0; i < wheel_chunks(wheel); i++) {
            snprintf(key, sizeof(key), WHEELS_PREFIX "%s/%u", wheel->sha256, i);
            if (json_object_set_new(chunks, key, json_string(wheel->name)) != 0)
                cli_must(NULL);
        }
    if (json_object_set_new(self->needs, name, chunks) != 0)
        cli_must(NULL);
    bundle_close(&bundle);
}

static FILE *spool_create(void)
{
    struct bytes name = {0};
    cli_must_status(bytes_printf(&name, "%s/sluice-wheels-XXXXXX", temporary_folder()));
    char *path = cli_must(strdup(cli_text(&name)));
    int fd = mkostemp(path, O_CLOEXEC), error = errno;
    if (fd >= 0)
        (void)unlink(path);
    free(path);
    bytes_free(&name);
    errno = error;
    return fd < 0 ? NULL : cli_must(fdopen(fd, "w+"));
}

static void take_chunk(struct backup_lambdas *self, const struct backup_view *view)
{
    const size_t size = view->record.value_size;
    off_t offset = 0;
    if (self->keep && self->spool_error == 0) {
        if (self->spool == NULL)
            self->spool = spool_create();
        if (self->spool == NULL || (offset = ftello(self->spool)) < 0 ||
            fwrite(view->value, 1, size, self->spool) != size || fflush(self->spool) != 0)
            self->spool_error = errno;
    }
    json_t *place = cli_must(json_pack("[I, I]", (json_int_t)offset, (json_int_t)size));
    if (json_object_setn_new_nocheck(self->wheels, view->key, view->record.key_size, place) != 0)
        cli_must(NULL);
}

bool backup_lambdas_chunk(const struct cli_common *common, const struct backup_lambdas *self, const char *key,
                          struct bytes *out)
{
    const json_t *place = json_object_get(self->wheels, key);
    const off_t offset = json_integer_value(json_array_get(place, 0));
    const size_t size = (size_t)json_integer_value(json_array_get(place, 1));
    cli_must_status(bytes_reserve(out, size));
    errno = self->spool_error != 0 ? self->spool_error : EIO;
    if (self->spool_error == 0 && pread(fileno(self->spool), out->data, size, offset) == (ssize_t)size) {
        out->size = size;
        return true;
    }
    cli_complain(common, "the lambdas' wheels cannot be kept in %s: %s; set TMPDIR, and restore with --only-lambdas",
                 temporary_folder(), strerror(errno));
    return false;
}

static void take_file(struct backup_lambdas *self, const struct backup_view *view)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char name[2 * SHA256_DIGEST_LENGTH + 1];
    if (view->record.time > self->newest_ns)
        self->newest_ns = view->record.time;
    hex_write(cli_must(SHA256(view->value, view->record.value_size, digest)), sizeof(digest), name);
    put_bytes(self, self->files, name, view);
    note_needs(self, name, view);
}

const char *backup_lambda_first_name(const json_t *lambda)
{
    return backup_text(lambda, json_object_get(lambda, "first_name") != NULL ? "first_name" : "name");
}

/* Was the note left by a lambda that no longer has the name? `slash` ends the name in its key. */
static bool is_former(const struct backup_lambdas *self, const struct backup_view *view, const char *slash)
{
    const char *name = view->key + strlen(PARKED_PREFIX);
    const size_t rest = view->record.key_size - (size_t)(slash + 1 - view->key);
    const json_t *lambda;
    size_t i;
    if (rest >= strlen(PARKED_FORMER) && memcmp(slash + 1, PARKED_FORMER, strlen(PARKED_FORMER)) == 0)
        return true;
    json_array_foreach(backup_lambdas_list(self, "lambdas"), i, lambda)
    {
        const char *other = backup_lambda_first_name(lambda);
        if ((ptrdiff_t)strlen(other) == slash - name && memcmp(other, name, strlen(other)) == 0)
            return view->record.time <= backup_time(lambda, "registered_ns");
    }
    return true;
}

/* A note is named after the event's place in a shard's log, which the restored store will use again. */
static void take_note(struct backup_lambdas *self, const struct backup_view *view)
{
    struct bytes key = {0};
    const char *slash = memrchr(view->key, '/', view->record.key_size);
    cli_must_status(bytes_printf(&key, "%.*s/%s%llu.%08x", (int)(slash - view->key), view->key,
                                 is_former(self, view, slash) ? PARKED_FORMER : "restored.",
                                 (unsigned long long)view->record.time, crc32c(view->key, view->record.key_size)));
    json_object_set_new(self->sources, cli_text(&key),
                        cli_must(json_pack("[o, I]", json_stringn_nocheck(view->key, view->record.key_size),
                                           (json_int_t)view->record.time)));
    json_auto_t *note = self->keep ? json_loadb(view->value, view->record.value_size, 0, NULL) : NULL;
    if (json_is_object(note) && json_object_get(note, PARKED_SINCE) == NULL) {
        json_object_set_new(note, PARKED_SINCE, cli_must(json_integer((json_int_t)view->record.time)));
        char *text = cli_must(json_dumps(note, JSON_COMPACT));
        json_object_set_new(self->parked, cli_text(&key), cli_must(json_string(text)));
        free(text);
    } else {
        put_bytes(self, self->parked, cli_text(&key), view);
    }
    bytes_free(&key);
}

static void take_state(struct backup_lambdas *self, const struct backup_view *view)
{
    if (!self->keep)
        return;
    json_t *entry = json_pack("[o, o]", json_stringn_nocheck(view->content_type, view->record.content_type_size),
                              json_stringn_nocheck(view->value, view->record.value_size));
    if (json_object_setn_new_nocheck(self->state, view->key, view->record.key_size, cli_must(entry)) != 0)
        cli_must(NULL);
}

/* Other events were waiting at any other time than the backup's. */
static void take_waiting(struct backup_lambdas *self, const struct backup_view *view, uint64_t until_ns)
{
    const char *line = view->value, *end = line + view->record.value_size, *next;
    if (!self->keep || (until_ns != 0 && until_ns != backup_time(self->begin, "at_ns")))
        return;
    for (; (next = memchr(line, '\n', (size_t)(end - line))) != NULL; line = next + 1) {
        json_auto_t *event = json_loadb(line, (size_t)(next - line), 0, NULL);
        if (json_object_get(event, "fan_in") != NULL) {
            json_object_set_new(self->fan_ins, backup_text(event, "fan_in"), json_true());
            continue;
        }
        const char *name = backup_text(event, "lambda");
        if (json_object_get(self->waiting, name) == NULL)
            json_object_set_new(self->waiting, name, cli_must(json_array()));
        json_array_append(json_object_get(self->waiting, name), event);
        json_object_del(event, "lambda");
    }
}

static bool is_below(const struct backup_view *view, const char *prefix)
{
    return view->record.key_size >= strlen(prefix) && memcmp(view->key, prefix, strlen(prefix)) == 0;
}

void backup_lambdas_take(struct backup_lambdas *self, const void *body, size_t size, uint64_t until_ns)
{
    struct backup_view view;
    size_t offset = 0;
    while (backup_record_next(body, size, &offset, &view))
        if (is_below(&view, RUN_STATE_POOL "/"))
            take_state(self, &view);
        else if (is_below(&view, WAITING_RECORD_KEY))
            take_waiting(self, &view, until_ns);
        else if (is_below(&view, WHEELS_PREFIX))
            take_chunk(self, &view);
        else if (!is_below(&view, PARKED_PREFIX))
            take_file(self, &view);
        else if (until_ns == 0 || view.record.time <= until_ns)
            take_note(self, &view);
}

void backup_lambdas_take_backlog(struct backup_lambdas *self, const json_t *backlog, uint64_t at_ns)
{
    self->waiting_ns = at_ns;
    if (json_object_update(self->waiting, json_object_get(backlog, "waiting")) != 0 ||
        json_object_update(self->fan_ins, json_object_get(backlog, "fan_ins")) != 0)
        cli_must(NULL);
}

json_t *backup_lambdas_list(const struct backup_lambdas *self, const char *name)
{
    return json_object_get(json_object_get(self->begin, "content"), name);
}

json_t *backup_lambdas_omitted(const struct backup_lambdas *self)
{
    static const char *const kinds[][2] = {
        {"excess", "shards that were not searched beyond its first 100,000 waiting events"},
        {"old", "shards where events may wait beyond the backlog limits, which need a backup with history"},
        {"unsent", "runs whose unsent effects were too large or gone"},
        {"unread", "shards whose log was corrupt, or too slow to search with this --timeout"},
        {"parked", "parked events, whose replay may need a backup with history"},
    };
    json_t *phrases = cli_must(json_array()), *counts;
    const char *name;
    json_object_foreach(backup_lambdas_list(self, "waiting"), name, counts)
    {
        for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++)
            if (json_object_get(counts, kinds[i][0]) != NULL)
                json_array_append_new(phrases, json_sprintf("work of the lambda %s (%s: %lld)", name, kinds[i][1],
                                                            json_integer_value(json_object_get(counts, kinds[i][0]))));
    }
    return phrases;
}

/* What the backup lacks of this version; NULL: nothing. */
static const char *missing(const struct backup_lambdas *self, const json_t *lambda)
{
    const char *key;
    json_t *wheel;
    if (lambda == NULL)
        return NULL;
    json_object_foreach(json_object_get(self->needs, backup_text(lambda, "sha256")), key, wheel)
    {
        if (json_object_get(self->wheels, key) == NULL)
            return json_string_value(wheel);
    }
    return json_object_get(self->files, backup_text(lambda, "sha256")) == NULL ? "the file" : NULL;
}

bool backup_lambdas_complete(const struct cli_common *common, const struct backup_lambdas *self, const char *where)
{
    const json_t *lambda;
    size_t i;
    bool complete = true;
    json_array_foreach(backup_lambdas_list(self, "lambdas"), i, lambda)
    {
        const char *what = missing(self, lambda);
        if (what == NULL && (what = missing(self, json_object_get(lambda, "canary"))) == NULL)
            continue;
        cli_complain(common, "%s lacks %s of lambda %s, which the store no longer had; upload that lambda again", where,
                     what, backup_text(lambda, "name"));
        complete = false;
    }
    return complete;
}
