#include "gateway/grpc/document.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "gateway/grpc/protowire.h"

/* --- From a message --- */

static const void *member(const ProtobufCMessage *message, size_t offset)
{
    return (const char *)message + offset;
}

static size_t element_size(const ProtobufCFieldDescriptor *field)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
    case PROTOBUF_C_TYPE_MESSAGE:
        return sizeof(void *);
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
    case PROTOBUF_C_TYPE_DOUBLE:
        return sizeof(uint64_t);
    default:
        return sizeof(uint32_t);
    }
}

bool document_has(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    static const uint64_t zero;
    const void *value = member(message, field->offset), *quantifier = member(message, field->quantifier_offset);
    if (field->label == PROTOBUF_C_LABEL_REPEATED)
        return *(const size_t *)quantifier > 0;
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0)
        return *(const uint32_t *)quantifier == field->id;
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return **(const char *const *)value != '\0';
    return memcmp(value, &zero, element_size(field)) != 0;
}

/* NOLINTBEGIN(misc-no-recursion): as deep as the messages of the proto file are nested. */
static json_t *object_of(const ProtobufCMessage *message)
{
    json_t *out = json_object();
    for (unsigned i = 0; out != NULL && i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        if (document_has(message, field) &&
            json_object_set_new(out, field->name, document_field(message, field)) != 0) {
            json_decref(out);
            out = NULL;
        }
    }
    return out;
}

static json_t *element(const ProtobufCFieldDescriptor *field, const void *value)
{
    switch (field->type) {
    case PROTOBUF_C_TYPE_STRING:
        return json_string_nocheck(*(const char *const *)value);
    case PROTOBUF_C_TYPE_MESSAGE:
        return object_of(*(const ProtobufCMessage *const *)value);
    case PROTOBUF_C_TYPE_BOOL:
        return json_boolean(*(const protobuf_c_boolean *)value);
    case PROTOBUF_C_TYPE_DOUBLE:
        return isfinite(*(const double *)value) ? json_real(*(const double *)value) : json_null();
    case PROTOBUF_C_TYPE_INT64:
    case PROTOBUF_C_TYPE_UINT64:
        return json_integer(*(const int64_t *)value);
    case PROTOBUF_C_TYPE_UINT32:
        return json_integer(*(const uint32_t *)value);
    default:
        return json_null();
    }
}

json_t *document_field(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    const void *value = member(message, field->offset);
    if (field->label != PROTOBUF_C_LABEL_REPEATED)
        return element(field, value);
    const char *elements = *(const char *const *)value;
    json_t *out = json_array();
    for (size_t i = 0; out != NULL && i < *(const size_t *)member(message, field->quantifier_offset); i++) {
        if (json_array_append_new(out, element(field, elements + i * element_size(field))) != 0) {
            json_decref(out);
            out = NULL;
        }
    }
    return out;
}

/* --- To a message --- */

static enum sluice_status pack_object(const ProtobufCMessageDescriptor *descriptor, const json_t *object,
                                      const char *text, struct bytes *out);

static enum sluice_status pack_element(const ProtobufCFieldDescriptor *field, const json_t *value, struct bytes *out)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        struct bytes inner = {0};
        enum sluice_status status = pack_object(field->descriptor, value, NULL, &inner);
        if (status == SLUICE_OK)
            status = protowire_append_field(out, field->id, inner.data, inner.size);
        bytes_free(&inner);
        return status;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING)
        return protowire_append_field(out, field->id, json_string_value(value), json_string_length(value));
    if (field->type == PROTOBUF_C_TYPE_DOUBLE)
        return protowire_append_double(out, field->id, json_number_value(value));
    uint64_t number = json_is_string(value) ? strtoull(json_string_value(value), NULL, 10)
                      : json_is_true(value) ? 1
                                            : (uint64_t)json_integer_value(value);
    return protowire_append_varint(out, field->id, number);
}

static enum sluice_status pack_text(uint32_t number, const json_t *object, const char *text, struct bytes *out)
{
    char *dumped = text == NULL ? json_dumps(object, JSON_COMPACT) : NULL;
    text = text != NULL ? text : dumped;
    enum sluice_status status = text != NULL ? protowire_append_field(out, number, text, strlen(text)) : SLUICE_MEMORY;
    free(dumped);
    return status;
}

/* `text` is the object as text, or NULL. */
static enum sluice_status pack_object(const ProtobufCMessageDescriptor *descriptor, const json_t *object,
                                      const char *text, struct bytes *out)
{
    enum sluice_status status = SLUICE_OK;
    for (unsigned i = 0; status == SLUICE_OK && i < descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &descriptor->fields[i];
        const json_t *value = json_object_get(object, field->name);
        if (strcmp(field->name, "json") == 0) {
            status = pack_text(field->id, object, text, out);
        } else if (field->label == PROTOBUF_C_LABEL_REPEATED) {
            for (size_t k = 0; status == SLUICE_OK && k < json_array_size(value); k++)
                status = pack_element(field, json_array_get(value, k), out);
        } else if (value != NULL && !json_is_null(value)) {
            status = pack_element(field, value, out);
        }
    }
    return status;
}
/* NOLINTEND(misc-no-recursion) */

enum sluice_status document_pack(const ProtobufCMessageDescriptor *descriptor, const char *json, struct bytes *out)
{
    json_t *object = json_loads(json, JSON_ALLOW_NUL, NULL);
    enum sluice_status status = object != NULL ? pack_object(descriptor, object, json, out) : SLUICE_INTERNAL;
    json_decref(object);
    return status;
}
