#include "gateway/text/bulk_line.h"

#include <string.h>

#include "gateway/text/batch_body.h"
#include "gateway/text/labels.h"
#include "gateway/text/parse.h"
#include "protocol/text/json_members.h"

#define METADATA_BYTES_MAX 16384U /* more than the longest key or labels, all escaped */

enum member { KEY, OBJECT_TIME, VALUE, DATA, CONTENT_TYPE, CONTENT_ENCODING, LABELS, MEMBERS };
static const char *const names[MEMBERS] = {"key",          "object_time",      "value", "data",
                                           "content_type", "content_encoding", "labels"};

static const char *split(struct json_text line, struct json_text out[MEMBERS])
{
    struct json_members members = {.rest = line};
    while (json_members_next(&members)) {
        const size_t size = members.name.size - 2;
        size_t i = 0;
        while (i < MEMBERS && (strlen(names[i]) != size || memcmp(names[i], members.name.data + 1, size) != 0))
            i++;
        if (i == MEMBERS)
            return "a record's members are key, object_time, value, data, content_type, content_encoding and labels";
        if (out[i].size > 0)
            return "a member is given twice";
        if (i != VALUE && i != DATA && members.value.size > METADATA_BYTES_MAX)
            return "a member other than value and data is longer than 16384 bytes";
        out[i] = members.value;
    }
    return members.complete ? NULL : "expected one JSON object on each line, in UTF-8";
}

static struct json_text take_string(struct json_text token, char **storage)
{
    const struct json_text text = json_text_decode(token, *storage);
    *storage += token.size;
    return text.data != NULL && strlen(text.data) == text.size ? text : (struct json_text){0};
}

static const char *read_time(struct json_text token, char **storage, struct bulk_line *out)
{
    const struct json_text text = token.data[0] == '"' ? take_string(token, storage) : token;
    out->put.has_object_time = true;
    return text.data == NULL ? "object_time is not a valid string" : timestamp_parse(text.data, text.size, &out->time);
}

static const char *read_type(const struct json_text members[MEMBERS], char **storage, struct bulk_line *out)
{
    const char *type = members[VALUE].size > 0 ? "application/json" : MEDIA_DEFAULT_TYPE;
    if (members[CONTENT_TYPE].size > 0) {
        type = take_string(members[CONTENT_TYPE], storage).data;
        if (type == NULL || !parse_content_type_valid(type, strlen(type)))
            return "content_type must be a media type";
    }
    out->put.content_type = type;
    out->put.content_type_size = strlen(type);
    if (members[CONTENT_ENCODING].size == 0)
        return NULL;
    const char *encoding = take_string(members[CONTENT_ENCODING], storage).data;
    return encoding == NULL ? "content_encoding must be a string" : media_add_encoding(&out->put, encoding, out->media);
}

static const char *read_labels(struct json_text text, struct bulk_line *out)
{
    json_auto_t *labels = json_loadb(text.data, text.size, JSON_REJECT_DUPLICATES, NULL);
    out->labels.size = 0;
    const char *why = labels == NULL ? "labels must be an object of strings" : labels_from_json(labels, &out->labels);
    out->put.labels = out->labels.text;
    out->put.labels_size = out->labels.size;
    return why;
}

static const char *read_value(struct json_text value, struct json_text data, char *storage,
                              struct sluice_operation *put)
{
    if ((value.size > 0) == (data.size > 0))
        return "a record needs either value, which is any JSON, or data in base64";
    put->data = value.size > 0 ? value.data : storage;
    put->data_size = value.size;
    if (value.size > 0)
        return json_text_is_valid(value) ? NULL
                                         : "value must be valid JSON with at most 65536 values; send others as data";
    const bool decoded = data.data[0] == '"' && batch_body_decode((struct json_text){data.data + 1, data.size - 2},
                                                                  (uint8_t *)storage, &put->data_size);
    return decoded ? NULL : "data must be base64 with its padding";
}

const char *bulk_line_read(struct json_text line, char *storage, struct bulk_line *out)
{
    struct json_text members[MEMBERS] = {0};
    const char *why = split(line, members);
    if (why != NULL)
        return why;
    const struct json_text key = take_string(members[KEY], &storage);
    if (key.data == NULL)
        return "a record needs a key, which is a string";
    const bool slash = key.data[0] == '/';
    out->put = (struct sluice_operation){.kind = SLUICE_PUT, .key = key.data + slash, .key_size = key.size - slash};
    why = read_type(members, &storage, out);
    if (why == NULL && members[OBJECT_TIME].size > 0)
        why = read_time(members[OBJECT_TIME], &storage, out);
    if (why == NULL && members[LABELS].size > 0)
        why = read_labels(members[LABELS], out);
    return why != NULL ? why : read_value(members[VALUE], members[DATA], storage, &out->put);
}
