/* Between protobuf messages and JSON, guided by the messages' descriptors. Pure; any thread. */
#ifndef GATEWAY_GRPC_DOCUMENT_H
#define GATEWAY_GRPC_DOCUMENT_H

#include <jansson.h>
#include <protobuf-c/protobuf-c.h>

#include "api/sluice_status.h"
#include "core/base/memory/buf.h"

/* False for a field that has its default value, unless it is the chosen member of a oneof. */
bool document_has(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);
/* The value of a field: a nested message is an object of the fields that it has. NULL: no memory. */
json_t *document_field(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field);

/* Appends a message whose fields are the document's members of the same names. A field named `json` gets the whole of
 * its object. Integers may be written as strings. INTERNAL: the text is not JSON. */
enum sluice_status document_pack(const ProtobufCMessageDescriptor *descriptor, const char *json,
                                 struct bytes *out) SLUICE_MUST_CHECK;

#endif
