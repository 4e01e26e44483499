#include "gateway/service/auth/certificate.h"

#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/base/options/reload.h"

#define PEM_BYTES_MAX (1u << 20)

enum { FILE_CHAIN, FILE_KEY, FILE_COUNT };

struct certificate {
    struct reload *reload;
    pthread_mutex_t lock;
    struct certificate_pair *pair; /* under `lock` */
};

static char *read_pem(const char *path, char *error, size_t error_size)
{
    FILE *file = fopen(path, "re");
    char *text = file != NULL ? malloc(PEM_BYTES_MAX + 1) : NULL, *fitted = NULL;
    size_t size = text != NULL ? fread(text, 1, PEM_BYTES_MAX + 1, file) : 0;
    const char *why = text == NULL || ferror(file) ? strerror(errno)
                      : size == 0                  ? "it is empty"
                      : size > PEM_BYTES_MAX       ? "it is larger than the limit of 1 MiB"
                                                   : NULL;
    if (text != NULL && why == NULL)
        fitted = strndup(text, size);
    if (fitted == NULL)
        (void)snprintf(error, error_size, "cannot read the PEM file %s: %s", path, why != NULL ? why : "no memory");
    if (file != NULL)
        (void)fclose(file);
    free(text);
    return fitted;
}

void certificate_release(struct certificate_pair *pair)
{
    if (pair == NULL || atomic_fetch_sub(&pair->references, 1) != 1)
        return;
    if (pair->credentials != NULL)
        gnutls_certificate_free_credentials(pair->credentials);
    free(pair->key);
    free(pair->chain);
    free(pair);
}

/* GnuTLS checks that the key is the certificate's. */
static bool parse(struct certificate_pair *pair, const char *const *paths, char *error, size_t error_size)
{
    const gnutls_datum_t chain = {(unsigned char *)pair->chain, (unsigned)strlen(pair->chain)};
    const gnutls_datum_t key = {(unsigned char *)pair->key, (unsigned)strlen(pair->key)};
    int result = gnutls_certificate_allocate_credentials(&pair->credentials);
    if (result >= 0)
        result = gnutls_certificate_set_x509_key_mem(pair->credentials, &chain, &key, GNUTLS_X509_FMT_PEM);
    if (result < 0)
        (void)snprintf(error, error_size,
                       "expected a PEM certificate chain in %s and its key, without a password, in %s: %s",
                       paths[FILE_CHAIN], paths[FILE_KEY], gnutls_strerror(result));
    return result >= 0;
}

/* NULL: `error` names the cause. */
static struct certificate_pair *pair_create(const char *const *paths, char *error, size_t error_size)
{
    struct certificate_pair *pair = calloc(1, sizeof(*pair));
    if (pair == NULL) {
        (void)snprintf(error, error_size, "no memory");
        return NULL;
    }
    atomic_init(&pair->references, 1);
    pair->generation = 1;
    pair->chain = read_pem(paths[FILE_CHAIN], error, error_size);
    pair->key = pair->chain != NULL ? read_pem(paths[FILE_KEY], error, error_size) : NULL;
    if (pair->key != NULL && parse(pair, paths, error, error_size))
        return pair;
    certificate_release(pair);
    return NULL;
}

static void load_again(void *arg, const char *const *paths)
{
    struct certificate *self = arg;
    char error[1024];
    struct certificate_pair *pair = pair_create(paths, error, sizeof(error));
    if (pair == NULL) {
        LOG_WARN("gateway", "keeping the previous TLS certificate: %s", error);
        return;
    }
    pthread_mutex_lock(&self->lock);
    struct certificate_pair *previous = self->pair;
    pair->generation = previous->generation + 1;
    self->pair = pair;
    pthread_mutex_unlock(&self->lock);
    certificate_release(previous);
    LOG_INFO("gateway", "reloaded the TLS certificate %s", paths[FILE_CHAIN]);
}

enum sluice_status certificate_create(const char *chain_path, const char *key_path, struct certificate **out,
                                      char *error, size_t error_size)
{
    *out = NULL;
    if (chain_path == NULL && key_path == NULL)
        return SLUICE_OK;
    if (chain_path == NULL || key_path == NULL) {
        (void)snprintf(error, error_size, "TLS needs both a certificate and its key");
        return SLUICE_INVALID;
    }
    const char *const paths[FILE_COUNT] = {chain_path, key_path};
    struct certificate *self = calloc(1, sizeof(*self));
    if (self != NULL)
        self->reload = reload_create(paths, FILE_COUNT);
    if (self == NULL || self->reload == NULL) {
        (void)snprintf(error, error_size, "no memory");
        free(self);
        return SLUICE_MEMORY;
    }
    pthread_mutex_init(&self->lock, NULL);
    self->pair = pair_create(paths, error, error_size);
    if (self->pair == NULL) {
        certificate_destroy(self);
        return SLUICE_IO;
    }
    reload_start(self->reload, load_again, self);
    *out = self;
    return SLUICE_OK;
}

void certificate_destroy(struct certificate *self)
{
    if (self == NULL)
        return;
    reload_destroy(self->reload);
    certificate_release(self->pair);
    pthread_mutex_destroy(&self->lock);
    free(self);
}

struct certificate_pair *certificate_current(struct certificate *self)
{
    pthread_mutex_lock(&self->lock);
    struct certificate_pair *pair = self->pair;
    atomic_fetch_add(&pair->references, 1);
    pthread_mutex_unlock(&self->lock);
    return pair;
}
