#include "gateway/grpc/labels.h"

#include <string.h>

#include "api/proto/sluice.pb-c.h"
#include "core/base/panic.h"

_Static_assert(sizeof(struct rpc_label) == sizeof(Sluice__V1__Object__LabelsEntry) &&
                   offsetof(struct rpc_label, key) == offsetof(Sluice__V1__Object__LabelsEntry, key) &&
                   offsetof(struct rpc_label, value) == offsetof(Sluice__V1__Object__LabelsEntry, value),
               "the layout of generated map entries");

static const char *add(struct sluice_labels *out, const char *name, const char *value)
{
    return sluice_labels_add(out, &(struct sluice_label){name, strlen(name), value, strlen(value)});
}

const char *rpc_labels_read(const ProtobufCMessage *request, struct sluice_labels *out,
                            struct sluice_operation *operation)
{
    const char *why = NULL;
    out->size = 0;
    if (request->descriptor == &sluice__v1__call_request__descriptor) {
        const Sluice__V1__CallRequest *call = (const Sluice__V1__CallRequest *)request;
        for (size_t i = 0; why == NULL && i < call->n_labels; i++)
            why = add(out, call->labels[i]->key, call->labels[i]->value);
    } else if (operation->kind == SLUICE_PUT) {
        const Sluice__V1__PutRequest *put = (const Sluice__V1__PutRequest *)request;
        for (size_t i = 0; why == NULL && i < put->n_labels; i++)
            why = add(out, put->labels[i]->key, put->labels[i]->value);
    } else {
        const Sluice__V1__PatchRequest *patch = (const Sluice__V1__PatchRequest *)request;
        for (size_t i = 0; why == NULL && i < patch->n_labels; i++)
            why = add(out, patch->labels[i]->key, patch->labels[i]->value);
    }
    operation->labels = out->size > 0 ? out->text : NULL;
    operation->labels_size = out->size;
    return why;
}

const char *rpc_label_filter_read(char *const *requirements, size_t count, struct sluice_labels *out, const char **text,
                                  size_t *size)
{
    const char *why = NULL;
    out->size = 0;
    for (size_t i = 0; why == NULL && i < count; i++)
        why = sluice_label_filter_add(out, requirements[i], strlen(requirements[i]));
    *text = out->size > 0 ? out->text : NULL;
    *size = out->size;
    return why;
}

size_t rpc_labels_show(const struct sluice_object *object, const ProtobufCMessageDescriptor *entry,
                       struct rpc_labels *out)
{
    struct sluice_label label;
    size_t count = 0, offset = 0, size = object->labels_size;
    ASSERT(size <= STORED_LABELS_TEXT_MAX); /* libsluice checks what nodes send */
    while (count < STORED_LABELS_MAX && sluice_labels_next(object->labels, size, &offset, &label)) {
        struct rpc_label *each = out->pointers[count] = &out->entries[count];
        protobuf_c_message_init(entry, each);
        each->key = out->text + (label.name - object->labels);
        *(char *)mempcpy(each->key, label.name, label.name_size) = '\0';
        if (label.value_size > 0) {
            each->value = each->key + label.name_size + 1;
            *(char *)mempcpy(each->value, label.value, label.value_size) = '\0';
        }
        count++;
    }
    return count;
}
