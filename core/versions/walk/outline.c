#include "core/versions/walk/outline.h"

#include <stdlib.h>

#include "core/versions/cold/sections.h"
#include "core/versions/memory.h"
#include "core/versions/step.h"
#include "core/versions/values/values.h"
#include "core/versions/versions__.h"

struct outline {
    struct versions *versions;
    struct stored_layout stored;
};

static enum sluice_status failure(const struct versions *versions)
{
    return versions_deferred(versions) ? SLUICE_AGAIN : SLUICE_NOT_FOUND;
}

enum sluice_status outline_open(struct versions *versions, uint64_t revision, struct entry *entry, struct outline **out)
{
    struct stored_layout stored;
    struct entry header;
    uint32_t size = 0;
    *out = NULL;
    if (!versions_on_disk_only(versions, revision))
        return SLUICE_NOT_FOUND;
    if (values_layout_open(versions->cold, versions->group, revision, &stored) != SLUICE_OK)
        return failure(versions);
    /* The sizes differ if the entry was trimmed between the two reads. */
    if (value_layout_is_whole(&stored.layout) ||
        cold_entry_header(versions->cold, versions->group, revision, &header, &size) != SLUICE_OK ||
        size != stored.layout.body_size)
        goto fail;
    header.body = buf_create(size);
    *out = header.body == NULL ? NULL : memory__allocate(sizeof(**out));
    if (*out == NULL)
        goto fail_after_body;
    value_layout_read_rest(&stored.layout, header.body->data);
    **out = (struct outline){versions, stored};
    *entry = header;
    return SLUICE_OK;

fail_after_body:
    buf_unref(header.body);
fail:
    values_layout_close(&stored);
    return failure(versions);
}

void outline_close(struct outline *self)
{
    if (self != NULL)
        values_layout_close(&self->stored);
    free(self);
}

enum sluice_status outline_version(const struct outline *self, const struct version *bare, uint32_t offset,
                                   struct version *out)
{
    uint8_t *value = bare->value_size >= COLD_LONG_BYTES ? NULL : cold__version_with_room(bare, out);
    if (value == NULL)
        return SLUICE_NOT_FOUND;
    if (value_layout_read(&self->stored.layout, self->versions->cold->values, offset, bare->value_size, value) ==
        SLUICE_OK)
        return SLUICE_OK;
    version_release(out);
    return failure(self->versions);
}

enum sluice_status versions_from_section(struct versions *versions, const struct version *bare, struct version *out)
{
    if ((bare->flags & VERSION_DELTA) != 0 || bare->value_size >= COLD_LONG_BYTES)
        return SLUICE_NOT_FOUND;
    return sections_version(versions->cold, versions->group, bare, out);
}

enum sluice_status versions_head_from_section(struct versions *versions, uint64_t revision, struct trim_head *out)
{
    *out = (struct trim_head){0};
    enum sluice_status status =
        sections_read(versions->cold, versions->group, revision, 0, sizeof(out->command), (uint8_t *)out);
    if (status == SLUICE_OK && out->command.version == RUN_COMMAND_VERSION)
        status = sections_read(versions->cold, versions->group, revision, 0, sizeof(*out), (uint8_t *)out);
    return status == SLUICE_OK ? status : failure(versions);
}

enum sluice_status versions_outline(struct versions *versions, uint64_t revision, struct entry *out)
{
    struct outline *outline = NULL;
    const enum sluice_status status = outline_open(versions, revision, out, &outline);
    outline_close(outline);
    return status == SLUICE_NOT_FOUND ? versions_entry(versions, revision, out) : status;
}
