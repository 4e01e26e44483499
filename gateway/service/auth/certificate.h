/* The certificate and key that the gateway shows to its clients, read again when their files change. Any thread. */
#ifndef GATEWAY_SERVICE_CERTIFICATE_H
#define GATEWAY_SERVICE_CERTIFICATE_H

#include <gnutls/gnutls.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"

/* A chain and the key that matches it. Immutable. */
struct certificate_pair {
    atomic_uint references;
    uint64_t generation; /* from 1, counting the reloads */
    char *chain, *key;   /* PEM */
    gnutls_certificate_credentials_t credentials;
};

struct certificate;

/* Both paths or neither; then `*out` is NULL. On failure `error` names the cause. */
enum sluice_status certificate_create(const char *chain_path, const char *key_path, struct certificate **out,
                                      char *error, size_t error_size) SLUICE_MUST_CHECK;
/* NULL is ignored. */
void certificate_destroy(struct certificate *self);

/* The pair for a new connection. The caller releases it. */
struct certificate_pair *certificate_current(struct certificate *self);
/* NULL is ignored. */
void certificate_release(struct certificate_pair *pair);

#endif
