#include "cli/backup/image/chain.h"

#include <stdlib.h>
#include <string.h>

#include "cli/backup/backup_notes.h"

bool image_follows(const struct cli_common *common, const struct backup_file *file, const json_t *previous)
{
    const char *since = backup_text(file->begin, "since");
    if (file->reader.image && strcmp(since, backup_text(previous, "id")) == 0)
        return true;
    if (previous == NULL)
        cli_complain(common, "%s continues the backup %s, which is missing; give the whole chain, oldest first",
                     file->path, since);
    else
        cli_complain(common, "%s: the backup %s does not continue the one before it, of %s", file->path,
                     backup_text(file->begin, "id"), backup_text(previous, "at"));
    return false;
}

bool image_note_facts(const struct cli_common *common, const struct backup_file *file, json_t **facts)
{
    const enum backup_kind kind = file->block.kind;
    if (kind == BACKUP_BEGIN) {
        json_decref(*facts);
        *facts = cli_must(json_copy(file->begin));
    }
    if (kind == BACKUP_NOTE && json_array_append(json_object_get(*facts, IMAGE_NOTES), file->note) != 0)
        (void)json_object_set_new(*facts, IMAGE_NOTES, cli_must(json_pack("[O]", file->note)));
    if (kind != BACKUP_MAP && kind != BACKUP_END)
        return true;
    json_auto_t *document = json_loadb((const char *)file->body.data, file->body.size, 0, NULL);
    if (json_object_update(*facts, document) == 0)
        return true;
    cli_complain(common, "%s is corrupt: the block before byte %llu is not a JSON document", file->path,
                 (unsigned long long)file->offset);
    return false;
}

static void append_image(struct image_chain *self, const struct backup_file *file, const char *path)
{
    self->images = cli_must(reallocarray(self->images, self->length + 1, sizeof(*self->images)));
    struct chain_image *image = &self->images[self->length++];
    *image = (struct chain_image){.path = path, .offset = file->offset - sizeof(file->block) - file->body.size};
    backup_file_append_block(file, &image->first);
}

static bool reaches(const struct image_chain *self, uint64_t at)
{
    return at != 0 && self->length > 0 && backup_time(image_chain_last(self), "at_ns") >= at;
}

static bool read_file(struct image_chain *self, const struct cli_common *common, const char *path, uint64_t at,
                      struct backup_progress *progress)
{
    struct backup_file file;
    if (!backup_file_open(common, &file, path))
        return false;
    int more = 1;
    while (more == 1 && (file.reader.open || !reaches(self, at)) && (more = backup_file_next(common, &file)) == 1) {
        if (file.block.kind == BACKUP_BEGIN) {
            more = image_follows(common, &file, self->length > 0 ? image_chain_last(self) : NULL) ? 1 : -1;
            append_image(self, &file, path);
        }
        if (!image_note_facts(common, &file, &self->images[self->length - 1].facts))
            more = -1;
        backup_progress_add(progress, &file.block);
    }
    backup_file_close(&file);
    return more >= 0;
}

bool image_chain_read(struct image_chain *self, const struct cli_common *common, const struct backup_link *const *links,
                      size_t count, uint64_t at)
{
    struct backup_progress progress = {.verb = "checked"};
    bool good = true;
    for (size_t i = 0; good && i < count; i++)
        good = read_file(self, common, links[i]->path, at, &progress);
    backup_progress(&progress, true);
    self->bytes = progress.bytes;
    return good;
}

void image_chain_free(struct image_chain *self)
{
    for (size_t i = 0; i < self->length; i++) {
        bytes_free(&self->images[i].first);
        json_decref(self->images[i].facts);
    }
    free(self->images);
    *self = (struct image_chain){0};
}
