/* The digests by which a shard recognizes the retry of a write with an idempotency key. */
#include <isa-l/crc64.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <string.h>
#include <sys/param.h>

#include "client/large/large__.h"
#include "client/objects/write__.h"
#include "protocol/stored_labels.h"
#include "protocol/stored_type.h"

static bool digest_field(EVP_MD_CTX *context, const void *bytes, size_t size)
{
    uint64_t length = size;
    return EVP_DigestUpdate(context, &length, sizeof(length)) == 1 &&
           (size == 0 || EVP_DigestUpdate(context, bytes, size) == 1);
}

static bool digest_name(EVP_MD_CTX *context, const struct sluice_write *request)
{
    const char *subject = request->subject == NULL ? "" : request->subject;
    bool good = digest_field(context, subject, strlen(subject));
    for (size_t i = 0; good && i < request->operation_count; i++) {
        uint8_t kind = (uint8_t)request->operations[i].kind;
        good = digest_field(context, &kind, sizeof(kind)) &&
               digest_field(context, request->operations[i].key, request->operations[i].key_size);
    }
    return good && digest_field(context, request->idempotency_key, request->idempotency_key_size);
}

/* In their sorted form. An operation without labels has the digest that earlier releases gave it. */
static bool digest_labels(EVP_MD_CTX *context, const struct sluice_operation *operation)
{
    struct stored_labels labels;
    return operation->labels_size == 0 ||
           (stored_labels_read(operation->labels, operation->labels_size, &labels) == NULL &&
            digest_field(context, labels.text, labels.size));
}

static bool is_untyped(const struct sluice_operation *operation)
{
    return operation->kind == SLUICE_PUT && operation->content_type_size == 0;
}

/* REST fills in a content type and the first epoch where other clients leave them out. Both spellings count as one
 * request, so that it can be retried over another transport. */
static bool digest_request(EVP_MD_CTX *context, const struct sluice_write *request)
{
    static const char untyped[] = "application/octet-stream";
    bool good = digest_field(context, &request->ack_delivered, sizeof(request->ack_delivered));
    for (size_t i = 0; good && i < request->operation_count; i++) {
        const struct sluice_operation *operation = &request->operations[i];
        uint8_t flags = operation_flags(operation), codec = (uint8_t)operation->codec;
        const uint64_t numbers[3] = {operation->if_match ? operation->if_version : 0,
                                     operation->if_match ? MAX(operation->if_epoch, 1u) : 0,
                                     operation->has_object_time ? operation->object_time_ns : 0};
        /* A repeated put of a large value is another upload, so only the descriptor's size and checksum count. */
        size_t id_size =
            large_find(operation->content_type, operation->content_type_size) != NULL ? LARGE_ID_DIGITS : 0;
        good = digest_field(context, &flags, sizeof(flags)) &&
               (operation->kind != SLUICE_PATCH || digest_field(context, &codec, sizeof(codec))) &&
               digest_field(context, numbers, sizeof(numbers)) &&
               (is_untyped(operation)
                    ? digest_field(context, untyped, sizeof(untyped) - 1)
                    : digest_field(context, operation->content_type, operation->content_type_size - id_size)) &&
               digest_field(context, operation_data(operation), operation->data_size) &&
               digest_labels(context, operation);
    }
    return good;
}

static bool digest(const struct sluice_write *request,
                   bool (*feed)(EVP_MD_CTX *context, const struct sluice_write *request), void *out, size_t size)
{
    unsigned char whole[EVP_MAX_MD_SIZE];
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool good = context != NULL && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1 && feed(context, request) &&
                EVP_DigestFinal_ex(context, whole, NULL) == 1;
    EVP_MD_CTX_free(context);
    if (good)
        memcpy(out, whole, size);
    else
        ERR_clear_error(); /* TLS in the same thread would take it for its own */
    return good;
}

bool write__key_of(const struct sluice_write *request, struct write__key *out)
{
    return digest(request, digest_name, out->name, sizeof(out->name)) &&
           digest(request, digest_request, &out->digest, sizeof(out->digest));
}

/* A plain put has another origin, so a call must not pass for its retry. The digest only reveals a caller's own reuse
 * of a key, for which a checksum of the value is enough, and far cheaper than SHA-256. */
bool write__digest_call(struct write_job *self, const struct sluice_write *request)
{
    struct sluice_operation put = request->operations[0];
    const uint64_t value[2] = {put.data_size,
                               put.data_size == 0 ? 0 : crc64_ecma_refl(0, operation_data(&put), put.data_size)};
    struct sluice_write summary = *request;
    struct write__key key;
    put.value = NULL;
    put.data = value;
    put.data_size = sizeof(value);
    summary.operations = &put;
    if (!write__key_of(&summary, &key))
        return false;
    memcpy(self->command->idempotency, key.name, sizeof(key.name));
    self->command->request_digest = ~key.digest;
    return true;
}

bool write__digest(struct write_job *self, const struct sluice_write *request)
{
    struct wire_command *command = self->command;
    return digest(request, digest_name, command->idempotency, sizeof(command->idempotency)) &&
           digest(request, digest_request, &command->request_digest, sizeof(command->request_digest));
}
