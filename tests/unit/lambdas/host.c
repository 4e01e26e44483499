#include "host.h"

#include <criterion/criterion.h>
#include <dlfcn.h>
#include <fnmatch.h>
#include <jpeglib.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define VERSIONS_MAX    512
#define WATCHES_MAX     8
#define GIVEN_BYTES_MAX (1u << 20)

struct stored {
    char key[64], content_type[64];
    unsigned char *value;
    size_t size;
    uint64_t version, time;
    bool deleted;
};

struct watch {
    int kind;
    char pattern[128];
    sluice_callback callback;
    void *closure;
};

struct stage {
    struct sluice_host host;
    void *handle, *state;
    void (*shutdown)(void *);
    struct watch watches[WATCHES_MAX];
    size_t watch_count;
    uint64_t now; /* the event's time */
    uint64_t timeout_ns;
    unsigned reads, kept;
    struct stored versions[VERSIONS_MAX];
    size_t count;
    struct stored effects[16]; /* of the run */
    size_t effect_count;
    struct {
        char name[64];
        long value;
    } counters[32];
    char line[512];
    int read_result;
    unsigned reads_fail;
    sluice_delta_function apply, diff;
    void *delta_closure;
    char *made; /* by one of them */
    size_t made_size;
};

static char words[512];
static bool old;

static struct stage *of(const struct sluice_context *context)
{
    return (struct stage *)(uintptr_t)context;
}

static int host_watch(const struct sluice_host *host, int kind, const char *pattern, sluice_callback callback,
                      void *closure)
{
    struct stage *self = host->self;
    cr_assert_lt(self->watch_count, (size_t)WATCHES_MAX);
    if (pattern[0] == '\0' && kind == SLUICE_KEY) {
        host->error(host, "the store's own words");
        return SLUICE_LAMBDA_INVALID;
    }
    struct watch *watch = &self->watches[self->watch_count++];
    *watch = (struct watch){.kind = kind, .callback = callback, .closure = closure};
    snprintf(watch->pattern, sizeof(watch->pattern), "%s", pattern);
    return 0;
}

static int host_deltas(const struct sluice_host *host, sluice_delta_function apply, sluice_delta_function diff,
                       void *closure)
{
    struct stage *self = host->self;
    if (self->apply != NULL) {
        host->error(host, "one delta codec at most");
        return SLUICE_LAMBDA_INVALID;
    }
    self->apply = apply;
    self->diff = diff;
    self->delta_closure = closure;
    return 0;
}

static void host_error(const struct sluice_host *host, const char *format, ...)
{
    (void)host;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(words, sizeof(words), format, arguments);
    va_end(arguments);
}

static void context_say(struct sluice_context *context, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(of(context)->line, sizeof(of(context)->line), format, arguments);
    va_end(arguments);
}

static void host_print(const struct sluice_host *host, const char *format, ...)
{
    struct stage *self = host->self;
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(self->line, sizeof(self->line), format, arguments);
    va_end(arguments);
}

static const struct stored *find(const struct stage *self, const char *key, uint64_t version)
{
    const struct stored *found = NULL;
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->versions[i].key, key) == 0 && (version == 0 || self->versions[i].version == version))
            found = &self->versions[i];
    return found;
}

static const struct stored *find_at(const struct stage *self, const char *key, uint64_t time)
{
    const struct stored *found = NULL;
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->versions[i].key, key) == 0 && self->versions[i].time <= time)
            found = &self->versions[i];
    return found;
}

static void view(const struct stored *stored, struct sluice_lambda_object *out)
{
    *out = (struct sluice_lambda_object){.key = stored->key,
                                         .content_type = stored->content_type,
                                         .value = stored->value,
                                         .size = stored->size,
                                         .version = stored->version,
                                         .revision = stored->time,
                                         .time_ns = stored->time,
                                         .object_time_ns = stored->time,
                                         .shard = 1,
                                         .deleted = stored->deleted};
}

static int context_get_version(struct sluice_context *context, const char *key, uint64_t version,
                               struct sluice_lambda_object *out)
{
    struct stage *self = of(context);
    memset(out, 0, sizeof(*out));
    if (self->reads_fail > 0) {
        self->reads_fail--;
        return self->read_result;
    }
    const struct stored *found = find(self, key, version);
    if (found == NULL)
        return SLUICE_LAMBDA_NOT_FOUND;
    view(found, out);
    return found->deleted ? SLUICE_LAMBDA_NOT_FOUND : 0;
}

static int context_get_at(struct sluice_context *context, const char *key, uint64_t time,
                          struct sluice_lambda_object *out)
{
    struct stage *self = of(context);
    memset(out, 0, sizeof(*out));
    self->reads++;
    if (time > self->now)
        return SLUICE_LAMBDA_INVALID;
    const struct stored *found = find_at(self, key, time);
    if (found == NULL)
        return SLUICE_LAMBDA_NOT_FOUND;
    view(found, out);
    return found->deleted ? SLUICE_LAMBDA_NOT_FOUND : 0;
}

static int context_get(struct sluice_context *context, const char *key, struct sluice_lambda_object *out)
{
    return context_get_at(context, key, of(context)->now, out);
}

static int by_key(const void *a, const void *b)
{
    return strcmp((*(const struct stored *const *)a)->key, (*(const struct stored *const *)b)->key);
}

static int context_list_at(struct sluice_context *context, const char *prefix, uint64_t time, sluice_visit visit,
                           void *arg)
{
    struct stage *self = of(context);
    const struct stored *found[VERSIONS_MAX];
    size_t count = 0;
    if (time > self->now)
        return SLUICE_LAMBDA_INVALID;
    for (size_t i = 0; i < self->count; i++) {
        const struct stored *each = &self->versions[i];
        if (strncmp(each->key, prefix, strlen(prefix)) == 0 && !each->deleted && find_at(self, each->key, time) == each)
            found[count++] = each;
    }
    qsort(found, count, sizeof(*found), by_key);
    for (size_t i = 0; i < count; i++) {
        struct sluice_lambda_object object;
        view(found[i], &object);
        object.value = NULL;
        if (visit(arg, &object) != 0)
            break;
    }
    return 0;
}

static int context_list(struct sluice_context *context, const char *prefix, sluice_visit visit, void *arg)
{
    return context_list_at(context, prefix, of(context)->now, visit, arg);
}

static int context_history(struct sluice_context *context, const char *key, uint32_t limit, int with_values,
                           sluice_visit visit, void *arg)
{
    struct stage *self = of(context);
    const struct stored *newest = find_at(self, key, self->now);
    for (uint64_t version = newest == NULL ? 0 : newest->version; version > 0 && limit > 0; version--, limit--) {
        struct sluice_lambda_object object;
        view(find(self, key, version), &object);
        object.value = with_values ? object.value : NULL;
        if (visit(arg, &object) != 0)
            break;
    }
    return 0;
}

static int context_snapshot_at(struct sluice_context *context, const char *const *keys, size_t count, uint64_t time,
                               sluice_visit visit, void *arg)
{
    struct stage *self = of(context);
    self->reads++;
    if (time > self->now)
        return SLUICE_LAMBDA_INVALID;
    for (size_t i = 0; i < count; i++) {
        struct sluice_lambda_object object = {.key = keys[i], .content_type = ""};
        const struct stored *found = find_at(self, keys[i], time);
        if (found != NULL)
            view(found, &object);
        if (visit(arg, &object) != 0)
            break;
    }
    return 0;
}

static int context_snapshot(struct sluice_context *context, const char *const *keys, size_t count, sluice_visit visit,
                            void *arg)
{
    return context_snapshot_at(context, keys, count, of(context)->now, visit, arg);
}

/* The stage gives nothing back before it is closed; it counts. */
static void *context_keep(struct sluice_context *context)
{
    of(context)->kept++;
    return of(context);
}

static void context_let_go(void *kept)
{
    ((struct stage *)kept)->kept--;
}

static int effect(struct stage *self, const char *key, const void *value, size_t size, const char *content_type,
                  bool deleted)
{
    if (key[0] == '\0')
        return SLUICE_LAMBDA_INVALID;
    cr_assert_lt(self->effect_count, 16u);
    struct stored *effect = &self->effects[self->effect_count++];
    *effect = (struct stored){.size = size, .deleted = deleted, .value = malloc(size + 1)};
    snprintf(effect->key, sizeof(effect->key), "%s", key);
    snprintf(effect->content_type, sizeof(effect->content_type), "%s",
             content_type == NULL ? "application/octet-stream" : content_type);
    if (size > 0)
        memcpy(effect->value, value, size);
    effect->value[size] = '\0';
    return 0;
}

static int context_put(struct sluice_context *context, const char *key, const void *value, uint64_t size,
                       const char *content_type)
{
    return effect(of(context), key, value, size, content_type, false);
}

static int context_remove(struct sluice_context *context, const char *key)
{
    return effect(of(context), key, NULL, 0, "", true);
}

static void context_counter(struct sluice_context *context, const char *name, int64_t delta)
{
    struct stage *self = of(context);
    for (int i = 0; i < 32; i++) {
        if (self->counters[i].name[0] == '\0')
            snprintf(self->counters[i].name, sizeof(self->counters[i].name), "%s", name);
        if (strcmp(self->counters[i].name, name) == 0) {
            self->counters[i].value += delta;
            return;
        }
    }
}

static int context_give(struct sluice_context *context, const void *bytes, uint64_t size)
{
    struct stage *self = of(context);
    if (size > GIVEN_BYTES_MAX)
        return SLUICE_LAMBDA_INVALID;
    char *made = malloc(size + 1);
    if (size > 0)
        memcpy(made, bytes, size);
    made[size] = '\0';
    free(self->made);
    self->made = made;
    self->made_size = size;
    return 0;
}

struct stage *stage_open(const char *name, const char *config)
{
    return stage_open_text(name, NULL, config);
}

struct stage *stage_open_text(const char *name, const char *text, const char *config)
{
    char program[PATH_MAX - 256], path[PATH_MAX];
    ssize_t size = readlink("/proc/self/exe", program, sizeof(program) - 1);
    cr_assert_gt(size, 0);
    program[size] = '\0';
    *strrchr(program, '/') = '\0';
    snprintf(path, sizeof(path), strchr(name, '/') == NULL ? "%s/../lambdas/%s.so" : "%s/%s.so", program, name);
    struct stage *self = calloc(1, sizeof(*self));
    self->handle = dlopen(path, RTLD_NOW | RTLD_LOCAL);
    cr_assert_not_null(self->handle, "%s", dlerror());
    int (*initialize)(const struct sluice_host *, const char *, void **) = NULL;
    *(void **)&initialize = dlsym(self->handle, "sluice_lambda_initialize");
    *(void **)&self->shutdown = dlsym(self->handle, "sluice_lambda_shutdown");
    self->host = (struct sluice_host){.abi = SLUICE_LAMBDA_ABI,
                                      .size = old ? offsetof(struct sluice_host, deltas) : sizeof(self->host),
                                      .self = self,
                                      .watch = host_watch,
                                      .error = host_error,
                                      .get = context_get,
                                      .get_version = context_get_version,
                                      .get_at = context_get_at,
                                      .list = context_list,
                                      .history = context_history,
                                      .snapshot = context_snapshot,
                                      .put = context_put,
                                      .remove = context_remove,
                                      .trigger = context_put,
                                      .log = context_say,
                                      .print = host_print,
                                      .fail = context_say,
                                      .counter = context_counter,
                                      .list_at = context_list_at,
                                      .snapshot_at = context_snapshot_at,
                                      .keep = context_keep,
                                      .let_go = context_let_go,
                                      .source = text,
                                      .source_size = text == NULL ? 0 : strlen(text),
                                      .deltas = host_deltas,
                                      .give = context_give};
    words[0] = '\0';
    if (initialize(&self->host, config, &self->state) == 0)
        return self;
    dlclose(self->handle);
    free(self);
    return NULL;
}

const char *stage_error(void)
{
    return words;
}

void stage_close(struct stage *self)
{
    if (self->shutdown != NULL)
        self->shutdown(self->state);
    for (size_t i = 0; i < self->count; i++)
        free(self->versions[i].value);
    free(self->made);
    dlclose(self->handle);
    free(self);
}

static struct stored *store(struct stage *self, const char *key, unsigned char *value, size_t size,
                            const char *content_type, bool deleted)
{
    cr_assert_lt(self->count, (size_t)VERSIONS_MAX);
    const struct stored *before = find(self, key, 0);
    struct stored *fresh = &self->versions[self->count++];
    *fresh = (struct stored){.value = value,
                             .size = size,
                             .version = before == NULL ? 1 : before->version + 1,
                             .time = 1000 + self->count,
                             .deleted = deleted};
    snprintf(fresh->key, sizeof(fresh->key), "%s", key);
    snprintf(fresh->content_type, sizeof(fresh->content_type), "%s", content_type);
    return fresh;
}

static bool watches(const struct watch *self, const char *key)
{
    switch (self->kind) {
    case SLUICE_KEY:
        return strcmp(key, self->pattern) == 0;
    case SLUICE_PREFIX:
        return strncmp(key, self->pattern, strlen(self->pattern)) == 0;
    default: /* fnmatch's star passes slashes, which these tests do not depend on */
        return fnmatch(self->pattern, key, 0) == 0;
    }
}

int stage_put(struct stage *self, const char *key, const void *value, size_t size)
{
    return stage_put_as(self, key, value, size, "");
}

int stage_put_as(struct stage *self, const char *key, const void *value, size_t size, const char *content_type)
{
    /* A block of its own size, so that reading beyond it is seen. */
    unsigned char *copy = malloc(size == 0 ? 1 : size);
    if (size > 0)
        memcpy(copy, value, size);
    const struct stored *stored = store(self, key, copy, size, content_type, value == NULL);
    struct sluice_event event = {.size = sizeof(event), .attempt = 1, .timeout_ns = self->timeout_ns};
    view(stored, &event.object);
    self->now = stored->time;
    int result = 0;
    for (size_t i = 0; i < self->watch_count && result == 0; i++)
        if (watches(&self->watches[i], key))
            result = self->watches[i].callback((struct sluice_context *)(void *)self, &event, self->watches[i].closure);
    for (size_t i = 0; i < self->effect_count; i++) {
        struct stored *each = &self->effects[i];
        if (result == 0)
            store(self, each->key, each->value, each->size, each->content_type, each->deleted);
        else
            free(each->value);
    }
    self->effect_count = 0;
    return result;
}

const char *stage_code(struct stage *self, bool diff, const void *value, size_t size, const void *other,
                       size_t other_size, size_t *made)
{
    /* Blocks of their own size, so that reading beyond them is seen. */
    void *first = malloc(size), *second = malloc(other_size);
    if (size > 0)
        memcpy(first, value, size);
    if (other_size > 0)
        memcpy(second, other, other_size);
    const struct sluice_delta delta = {.size = sizeof(delta),
                                       .key = "farm/barn",
                                       .content_type = "application/octet-stream",
                                       .value = first,
                                       .value_size = size,
                                       .other = second,
                                       .other_size = other_size};
    sluice_delta_function function = diff ? self->diff : self->apply;
    cr_assert_not_null(function, "it registered no such function");
    free(self->made);
    self->made = NULL;
    self->line[0] = '\0';
    int result = function((struct sluice_context *)(void *)self, &delta, self->delta_closure);
    free(first);
    free(second);
    cr_assert(result != 0 || self->made != NULL, "it returned 0 and gave nothing");
    *made = self->made_size;
    return result == 0 ? self->made : NULL;
}

bool stage_has_diff(const struct stage *self)
{
    return self->diff != NULL;
}

const char *stage_get(struct stage *self, const char *key, size_t *size, uint64_t *version)
{
    const struct stored *found = find(self, key, 0);
    if (found == NULL || found->deleted)
        return NULL;
    *size = found->size;
    *version = found->version;
    return (const char *)found->value;
}

const char *stage_type(struct stage *self, const char *key)
{
    const struct stored *found = find(self, key, 0);
    return found == NULL ? NULL : found->content_type;
}

bool stage_deleted(struct stage *self, const char *key)
{
    const struct stored *found = find(self, key, 0);
    return found != NULL && found->deleted;
}

long stage_counter(struct stage *self, const char *name)
{
    for (int i = 0; i < 32; i++)
        if (strcmp(self->counters[i].name, name) == 0)
            return self->counters[i].value;
    return 0;
}

const char *stage_line(struct stage *self)
{
    return self->line;
}

void stage_timeout(struct stage *self, uint64_t ns)
{
    self->timeout_ns = ns;
}

unsigned stage_reads(const struct stage *self)
{
    return self->reads;
}

unsigned stage_kept(const struct stage *self)
{
    return self->kept;
}

void stage_reads_fail(struct stage *self, int result, unsigned times)
{
    self->read_result = result;
    self->reads_fail = times;
}

void stage_is_old(void)
{
    old = true;
}

unsigned char *picture(unsigned width, unsigned height, unsigned x, unsigned y, unsigned square, unsigned noise,
                       unsigned long *bytes)
{
    static uint32_t random = 1;
    struct jpeg_compress_struct info;
    struct jpeg_error_mgr errors;
    unsigned char *out = NULL, *row = malloc(3ul * width);
    *bytes = 0;
    info.err = jpeg_std_error(&errors);
    jpeg_create_compress(&info);
    jpeg_mem_dest(&info, &out, bytes);
    info.image_width = width;
    info.image_height = height;
    info.input_components = 3;
    info.in_color_space = JCS_RGB;
    jpeg_set_defaults(&info);
    jpeg_set_quality(&info, 85, TRUE);
    jpeg_start_compress(&info, TRUE);
    for (unsigned line = 0; line < height; line++) {
        for (unsigned column = 0; column < width; column++) {
            int level = line >= y && line < y + square && column >= x && column < x + square ? 230 : 90;
            random = random * 1664525u + 1013904223u;
            if (noise > 0)
                level += (int)((random >> 16) % (2 * noise + 1)) - (int)noise;
            memset(row + 3ul * column, level < 0 ? 0 : level > 255 ? 255 : level, 3);
        }
        JSAMPROW rows[1] = {row};
        jpeg_write_scanlines(&info, rows, 1);
    }
    jpeg_finish_compress(&info);
    jpeg_destroy_compress(&info);
    free(row);
    return out;
}
