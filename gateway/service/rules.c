#include "gateway/service/rules.h"

#include <string.h>

#include "core/base/text.h"
#include "gateway/service/operations.h"
#include "gateway/text/media.h"
#include "protocol/large.h"

const char *rules_prefix(size_t size)
{
    return size > KEY_BYTES_MAX ? "a prefix must be at most 1,024 bytes long, like a key" : NULL;
}

const char *rules_operation(const struct sluice_operation *operation)
{
    if (operation->content_type_size > MEDIA_BYTES_MAX)
        return "a content type must be at most 255 bytes long";
    if (!media_is_printable(operation->content_type, operation->content_type_size))
        return "a content type must be printable ASCII, without line breaks or other control characters";
    if (operation->if_match + operation->if_absent + operation->if_present > 1)
        return "a write has at most one condition: a version, absent or present";
    if (operation->if_epoch != 0 && !operation->if_match)
        return "if_epoch belongs to if_version, which is missing";
    return NULL;
}

const char *rules_write(const struct sluice_write *write)
{
    if (write->operation_count < 1 || write->operation_count > LIMIT_BATCH_OPERATIONS)
        return "operations must be a list of 1 to 1024 operations";
    if (write->idempotency_key != NULL &&
        (write->idempotency_key_size < 1 || write->idempotency_key_size > LIMIT_IDEMPOTENCY_KEY))
        return "an Idempotency-Key must be 1 to 255 bytes long";
    return NULL;
}

const char *rules_get(const struct sluice_get *get)
{
    return get->version != 0 && get->at_ns != 0 ? "version and at exclude each other; give only one" : NULL;
}

const char *rules_delimiter(const char *text, char *out)
{
    *out = '\0';
    if (text == NULL)
        return NULL;
    *out = text[0];
    return strlen(text) == 1 && (text[0] & 0x80) == 0 ? NULL : "delimiter must be one ASCII character, most often /";
}

const char *rules_list(const struct sluice_list *list)
{
    return list->limit > LIMIT_PAGE_RECORDS ? "limit must be a number from 1 to 10000" : NULL;
}

const char *rules_snapshot(const struct sluice_snapshot *snapshot)
{
    if (snapshot->key_count > LIMIT_SNAPSHOT_NAMES || snapshot->prefix_count > LIMIT_SNAPSHOT_NAMES)
        return "a snapshot names at most 10000 keys and 10000 prefixes";
    return snapshot->key_count + snapshot->prefix_count == 0 ? "name at least one key or prefix" : NULL;
}

const char *rules_upload(const char *id)
{
    return id != NULL && large_id_valid(id, strlen(id)) ? NULL
                                                        : "upload must be the ID that POST /v1/uploads/KEY returned";
}
