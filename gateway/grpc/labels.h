/* The labels of versions as protobuf maps, and label filters as repeated strings. Pure; any thread. */
#ifndef GATEWAY_GRPC_LABELS_H
#define GATEWAY_GRPC_LABELS_H

#include <protobuf-c/protobuf-c.h>

#include "api/sluice.h"
#include "protocol/stored_labels.h"

/* These two fill `out` from scratch, and return NULL or a static sentence. */
/* `request` is a PutRequest or a PatchRequest. Points the operation to `out`. */
const char *rpc_labels_read(const ProtobufCMessage *request, struct sluice_labels *out,
                            struct sluice_operation *operation);
/* Points `*text` and `*size` to `out`. */
const char *rpc_label_filter_read(char *const *requirements, size_t count, struct sluice_labels *out, const char **text,
                                  size_t *size);

/* Each message has an entry type of its own for its map, and all of them have this layout. */
struct rpc_label {
    ProtobufCMessage base;
    char *key, *value;
};

/* What a message's `labels` point to. */
struct rpc_labels {
    char text[STORED_LABELS_TEXT_MAX + 1];
    struct rpc_label entries[STORED_LABELS_MAX];
    struct rpc_label *pointers[STORED_LABELS_MAX];
};
/* Fills `out->pointers` with the version's labels, as entries of that type. Returns their number. */
size_t rpc_labels_show(const struct sluice_object *object, const ProtobufCMessageDescriptor *entry,
                       struct rpc_labels *out);

#endif
