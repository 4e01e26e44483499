#include "cli/backup/backup_file.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "protocol/backup/image.h"

#define SHOW_NS (NS_PER_S / 2)

bool backup_file_open(const struct cli_common *common, struct backup_file *self, const char *path)
{
    const bool piped = strcmp(path, "-") == 0;
    *self = (struct backup_file){.path = piped ? "standard input" : path, .file = piped ? stdin : fopen(path, "re")};
    if (self->file == NULL)
        cli_complain(common, "%s: %s", path, strerror(errno));
    return self->file != NULL;
}

void backup_file_close(struct backup_file *self)
{
    if (self->file != NULL && self->file != stdin)
        fclose(self->file);
    json_decref(self->begin);
    json_decref(self->note);
    bytes_free(&self->body);
    *self = (struct backup_file){0};
}

static int damaged(const struct cli_common *common, const struct backup_file *self, const char *why)
{
    cli_complain(common, "%s is corrupt: at byte %llu, %s", self->path, (unsigned long long)self->offset, why);
    return -1;
}

int backup_file_next(const struct cli_common *common, struct backup_file *self)
{
    uint8_t head[sizeof(struct backup_block)];
    const char *why = NULL;
    json_error_t error;
    size_t got = fread(head, 1, sizeof(head), self->file);
    if (got == 0 && !self->reader.open && self->offset > 0 && !ferror(self->file))
        return 0;
    if (self->offset == 0 && got >= sizeof(uint32_t) &&
        memcmp(head, &(uint32_t){BACKUP_MAGIC}, sizeof(uint32_t)) != 0) {
        cli_complain(
            common,
            "%s is not a Sluice backup, or its first bytes are corrupt; decompress or decrypt it first if needed",
            self->path);
        return -1;
    }
    if (got < sizeof(head))
        return damaged(common, self, ferror(self->file) ? "it cannot be read" : "it ends before the backup does");
    if (backup_block_read(&self->reader, head, &self->block, &why) != SLUICE_OK)
        return damaged(common, self, why);
    self->body.size = 0;
    cli_must_status(bytes_reserve(&self->body, (size_t)self->block.body_size + 1));
    self->body.size = fread(self->body.data, 1, self->block.body_size, self->file);
    if (self->body.size < self->block.body_size)
        return damaged(common, self, "it ends before the backup does");
    if (backup_body_read(&self->reader, &self->block, self->body.data, &why) != SLUICE_OK)
        return damaged(common, self, why);
    if (self->block.kind == BACKUP_BEGIN) {
        json_decref(self->begin);
        self->begin = json_loadb((const char *)self->body.data, self->body.size, 0, &error);
        if (!json_is_object(self->begin))
            return damaged(common, self, "its first block is not a JSON document");
    }
    json_decref(self->note);
    const bool is_note = self->block.kind == BACKUP_NOTE || self->block.kind == BACKUP_KEYS;
    self->note = is_note ? json_loadb((const char *)self->body.data, self->body.size, 0, &error) : NULL;
    if (is_note && !json_is_object(self->note))
        return damaged(common, self, "a note is not a JSON document");
    self->offset += sizeof(head) + self->block.body_size;
    return 1;
}

void backup_file_append_block(const struct backup_file *self, struct bytes *out)
{
    cli_must_status(bytes_append(out, &self->block, sizeof(self->block)));
    cli_must_status(bytes_append(out, self->body.data, self->body.size));
}

bool backup_block_write(const struct cli_common *common, FILE *out, const struct backup_block *like, const void *body,
                        size_t size)
{
    const struct backup_block head = backup_block_make(like->kind, like->id, like->number, body, size, like->count);
    if (fwrite(&head, sizeof(head), 1, out) == 1 && fwrite(body, 1, size, out) == size && fflush(out) == 0)
        return true;
    cli_complain(common, "a temporary file cannot be written: %s", strerror(errno));
    return false;
}

bool backup_stream_feed(struct backup_stream *self, const struct cli_common *common, const char *data, size_t size,
                        bool (*take)(void *arg, const struct backup_block *block, const uint8_t *body), void *arg)
{
    size_t at = 0;
    cli_must_status(bytes_append(&self->pending, data, size));
    while (self->pending.size - at >= sizeof(struct backup_block)) {
        struct backup_block block;
        const char *why = NULL;
        const uint8_t *head = self->pending.data + at, *body = head + sizeof(block);
        bool good = backup_block_read(&self->reader, head, &block, &why) == SLUICE_OK;
        if (good && self->pending.size - at - sizeof(block) < block.body_size)
            break;
        good = good && backup_body_read(&self->reader, &block, body, &why) == SLUICE_OK;
        if (!good) {
            cli_complain(common, "%s sent a corrupt block: %s", common->url, why);
            return false;
        }
        at += sizeof(block) + block.body_size;
        if (!take(arg, &block, body))
            return false;
    }
    memmove(self->pending.data, self->pending.data + at, self->pending.size - at);
    self->pending.size -= at;
    return true;
}

bool backup_file_verify(const struct cli_common *common, const char *path, uint64_t *versions, uint64_t *bytes)
{
    struct backup_file file;
    int more = -1;
    *versions = *bytes = 0;
    if (!backup_file_open(common, &file, path))
        return false;
    while ((more = backup_file_next(common, &file)) == 1)
        *versions += file.block.count;
    *bytes = file.offset;
    backup_file_close(&file);
    return more == 0;
}

/* --- Chains ------------------------------------------------------------------------------------------------------- */

const char *backup_text(const json_t *document, const char *name)
{
    const char *text = json_string_value(json_object_get(document, name));
    return text != NULL ? text : "";
}

uint64_t backup_time(const json_t *document, const char *name)
{
    return strtoull(backup_text(document, name), NULL, 10);
}

bool backup_has_notes(const json_t *begin)
{
    return json_is_true(json_object_get(begin, "notes"));
}

uint64_t backup_earliest(const json_t *begin)
{
    return backup_has_notes(begin) && strcmp(backup_text(begin, "kind"), "history") == 0 ? 0
                                                                                         : backup_time(begin, "cut_ns");
}

uint64_t backup_known(const json_t *begin)
{
    const json_t *map = json_object_get(begin, "map");
    const json_t *parent =
        map != NULL ? json_object_get(map, "history") : json_object_get(json_object_get(begin, "content"), "origin");
    const json_t *restore = json_object_get(parent, "restore");
    const uint64_t known = backup_time(restore, "known_ns");
    return known != 0 ? known : backup_time(restore, "until_ns");
}

/* An image that is cut short or corrupt there has no "next". It takes its place among the others by its start, and
 * fails only when it is used. */
static void read_image_end(const struct backup_file *file, struct backup_link *link)
{
    struct {
        struct backup_block head;
        char body[IMAGE_END_BYTES];
    } end = {0};
    struct backup_block block;
    const char *why = NULL;
    bool good = fseeko(file->file, -(off_t)sizeof(end), SEEK_END) == 0 && fread(&end, sizeof(end), 1, file->file) == 1;
    struct backup_reader reader = {.next = end.head.number, .open = true, .image = true};
    memcpy(reader.id, end.head.id, sizeof(reader.id));
    good = good && backup_block_read(&reader, &end.head, &block, &why) == SLUICE_OK && block.kind == BACKUP_END &&
           block.body_size == sizeof(end.body) && backup_body_read(&reader, &block, end.body, &why) == SLUICE_OK;
    json_auto_t *facts = good ? json_loadb(end.body, sizeof(end.body), 0, NULL) : NULL;
    (void)json_object_del(link->begin, "map");
    if (json_object_update(link->begin, facts) == 0) {
        link->at = backup_time(facts, "at_ns");
        backup_id_text(block.id, link->last);
        return;
    }
    char time[CLOCK_TEXT_BYTES];
    link->at = backup_time(link->begin, "started_ns");
    clock_format_rfc3339(link->at, time);
    (void)json_object_set_new(link->begin, "at", json_string(time));
}

static bool read_link(const struct cli_common *common, const char *path, struct backup_link *out)
{
    struct backup_file file;
    if (!backup_file_open(common, &file, path))
        return false;
    bool good = backup_file_next(common, &file) == 1;
    if (good) {
        *out = (struct backup_link){.at = backup_time(file.begin, "at_ns"), .cut = backup_time(file.begin, "cut_ns")};
        out->known = backup_known(file.begin);
        backup_id_text(file.block.id, out->id);
        snprintf(out->since, sizeof(out->since), "%s", backup_text(file.begin, "since"));
        out->begin = json_incref(file.begin);
        out->path = cli_must(strdup(path));
        out->image = file.reader.image;
        memcpy(out->last, out->id, sizeof(out->last));
        if (out->image)
            read_image_end(&file, out);
    }
    backup_file_close(&file);
    return good;
}

static int by_time(const void *a, const void *b)
{
    const struct backup_link *left = a, *right = b;
    return left->at < right->at ? -1 : left->at > right->at;
}

static bool add_link(const struct cli_common *common, const char *path, struct backup_link **out, size_t *count)
{
    *out = cli_must(reallocarray(*out, *count + 1, sizeof(**out)));
    if (!read_link(common, path, &(*out)[*count]))
        return false;
    ++*count;
    return true;
}

static bool is_backup_name(const char *name)
{
    const size_t length = strlen(name);
    return length >= 8 && name[0] != '.' && strcmp(name + length - 7, ".sluice") == 0;
}

bool backup_is_absent(const char *path)
{
    DIR *folder = opendir(path);
    if (folder == NULL)
        return errno == ENOENT;
    const struct dirent *entry = readdir(folder);
    while (entry != NULL && !is_backup_name(entry->d_name))
        entry = readdir(folder);
    const bool absent = entry == NULL;
    closedir(folder);
    return absent;
}

static bool add_folder(const struct cli_common *common, const char *path, struct backup_link **out, size_t *count)
{
    DIR *folder = opendir(path);
    bool good = folder != NULL;
    if (!good)
        cli_complain(common, "%s: %s", path, strerror(errno));
    for (const struct dirent *entry; folder != NULL && (entry = readdir(folder)) != NULL;) {
        struct bytes name = {0};
        if (!is_backup_name(entry->d_name))
            continue;
        cli_must_status(bytes_printf(&name, "%s/%s", path, entry->d_name));
        good = add_link(common, cli_text(&name), out, count) && good;
        bytes_free(&name);
    }
    if (folder != NULL)
        closedir(folder);
    return good;
}

static bool is_among(char *const *paths, size_t count, const char *path)
{
    for (size_t i = 0; i < count; i++)
        if (strcmp(paths[i], path) == 0)
            return true;
    return false;
}

/* A manifest stands for the backup beside it, so a shell's wildcard can name all files of a folder. */
static bool add_file(const struct cli_common *common, char *const *paths, size_t path_count, const char *path,
                     struct backup_link **out, size_t *count)
{
    const char *suffix = strrchr(path, '.');
    struct bytes backup = {0};
    if (suffix != NULL && strcmp(suffix, ".json") == 0)
        cli_must_status(bytes_printf(&backup, "%.*s.sluice", (int)(suffix - path), path));
    const bool is_manifest = backup.size > 0 && access(cli_text(&backup), F_OK) == 0;
    const bool good = (is_manifest && is_among(paths, path_count, cli_text(&backup))) ||
                      add_link(common, is_manifest ? cli_text(&backup) : path, out, count);
    bytes_free(&backup);
    return good;
}

bool backup_links_read(const struct cli_common *common, char *const *paths, size_t path_count, struct backup_link **out,
                       size_t *count)
{
    bool good = true;
    *out = NULL;
    *count = 0;
    for (size_t i = 0; good && i < path_count; i++) {
        struct stat about = {0};
        (void)stat(paths[i], &about);
        if (S_ISFIFO(about.st_mode)) {
            cli_complain(common, "%s is a pipe, which cannot be read twice; send it to standard input, and give -",
                         paths[i]);
            good = false;
        } else {
            good = S_ISDIR(about.st_mode) ? add_folder(common, paths[i], out, count)
                                          : add_file(common, paths, path_count, paths[i], out, count);
        }
    }
    if (good && *count == 0) {
        cli_complain(common, "%s holds no backup (files whose names end with .sluice)", paths[0]);
        good = false;
    }
    if (*count > 0)
        qsort(*out, *count, sizeof(**out), by_time);
    return good;
}

void backup_links_free(struct backup_link *links, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(links[i].path);
        json_decref(links[i].begin);
    }
    free(links);
}

static size_t find(const struct backup_link *links, size_t count, const char *id)
{
    size_t i = 0;
    while (i < count && strcmp(links[i].last, id) != 0)
        i++;
    return i;
}

/* Back from `last` to one that stands by itself. 0: one is missing, `*broken` goes on from it. */
static size_t follow(const struct backup_link *links, size_t count, size_t last, const struct backup_link **chain,
                     size_t *broken)
{
    size_t length = 0;
    for (size_t at = last; length < count;) {
        chain[length++] = &links[at];
        if (links[at].since[0] == '\0') {
            for (size_t i = 0; i < length / 2; i++) {
                const struct backup_link *other = chain[i];
                chain[i] = chain[length - 1 - i];
                chain[length - 1 - i] = other;
            }
            return length;
        }
        *broken = at;
        at = find(links, count, links[at].since);
        if (at == count)
            return 0;
    }
    return 0;
}

size_t backup_links_follow(const struct backup_link *links, size_t count, size_t last, const struct backup_link **out)
{
    size_t broken;
    return follow(links, count, last, out, &broken);
}

size_t backup_links_before(const struct backup_link *links, size_t count, const struct backup_link *next, uint64_t at,
                           const struct backup_link **out)
{
    size_t length = 0;
    for (size_t last = count; length == 0 && last-- > 0;)
        if (links[last].at <= at && links[last].image == next->image &&
            backup_time(links[last].begin, "history") == backup_time(next->begin, "history"))
            length = backup_links_follow(links, count, last, out);
    return length;
}

size_t backup_links_choose(const struct cli_common *common, const struct backup_link *links, size_t count, uint64_t at,
                           const struct backup_link ***out)
{
    size_t broken = count, partial = count;
    *out = cli_must(calloc(count + 1, sizeof(struct backup_link *)));
    for (size_t last = at == 0 ? count - 1 : 0; last < count; last++) {
        if (links[last].at < at)
            continue;
        size_t length = follow(links, count, last, *out, &broken);
        if (length > 0 && (at == 0 || (*out)[0]->cut <= at))
            return length;
        if (length > 0 && partial == count && backup_earliest((*out)[0]->begin) <= at)
            partial = last;
    }
    if (partial < count)
        return follow(links, count, partial, *out, &broken);
    if (broken < count && find(links, count, links[broken].since) == count)
        cli_complain(common, "%s continues the backup %s, which is missing; give that file too", links[broken].path,
                     links[broken].since);
    else
        cli_complain(common, "no backup here reaches that time; they cover %llu to %llu ns",
                     (unsigned long long)(links[0].cut != 0 ? links[0].cut : links[0].at),
                     (unsigned long long)links[count - 1].at);
    free(*out);
    *out = NULL;
    return 0;
}

void backup_progress(struct backup_progress *self, bool last)
{
    char size[CLI_NUMBER_BYTES], rate[CLI_NUMBER_BYTES], share[CLI_NUMBER_BYTES] = "";
    uint64_t now = clock_monotonic_ns();
    if (self->begun_ns == 0)
        self->begun_ns = now;
    if (isatty(STDERR_FILENO) == 0 || (!last && now < self->shown_ns + SHOW_NS))
        return;
    self->shown_ns = now;
    cli_size_text(self->bytes, size);
    cli_size_text(self->bytes * 1000 / ((now - self->begun_ns) / NS_PER_MS + 1), rate);
    if (self->total_bytes != 0)
        snprintf(share, sizeof(share), " (%u%%)", (unsigned)(self->bytes * 100 / self->total_bytes));
    fprintf(stderr, "\r%s %llu versions, %s%s, %s a second   %s", self->verb, (unsigned long long)self->versions, size,
            share, rate, last ? "\n" : "");
}

void backup_progress_add(struct backup_progress *self, const struct backup_block *block)
{
    self->versions += block->count;
    self->bytes += sizeof(*block) + block->body_size;
    backup_progress(self, false);
}
