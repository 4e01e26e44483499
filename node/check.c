#include "node/check__.h"

#include <stdio.h>
#include <string.h>

#include "core/base/address.h"
#include "core/base/options/precheck.h"
#include "node/node__.h"
#include "node/preflight.h"

#define SHM_NAME_BYTES_MAX 100u
#define SHM_PATH_BYTES_MAX 107u

static bool check_form(const char *option, const char *address, char *error, size_t error_size)
{
    bool good = address_known(address);
    if (address_is_shm(address)) {
        const size_t size = strlen(address) - strlen("shm:");
        good = size > 0 && size <= (strchr(address, '/') != NULL ? SHM_PATH_BYTES_MAX : SHM_NAME_BYTES_MAX);
    }
    if (!good)
        (void)snprintf(error, error_size, "%s: expected " ADDRESS_FORMS ", with a NAME of 1 to %u bytes; got %s",
                       option, SHM_NAME_BYTES_MAX, address);
    return good;
}

/* A socket's folder is not checked, because a service manager creates it at the start. */
static bool check_listen(const struct node_options *options, const char *address, char *error, size_t error_size)
{
    return check_form("--listen", address, error, error_size) &&
           (address_is_shm(address) || precheck_listen("--listen", strchr(address, ':') + 1, error, error_size)) &&
           (!address_is_verbs(address) || preflight_check_verbs(options, error, error_size));
}

bool check__host(const struct node *self, char *error, size_t error_size)
{
    const struct node_options *options = &self->options;
    struct fabric_tls *tls = NULL;
    if (fabric_tls_create(options->tls_ca, options->tls_certificate, options->tls_key, &tls, error, error_size) !=
        SLUICE_OK)
        return false;
    fabric_tls_destroy(tls);
    for (size_t i = 0; i < options->listen_count; i++)
        if (!check_listen(options, options->listen[i], error, error_size))
            return false;
    for (size_t i = 0; i < options->join_count; i++)
        if (!check_form("--join", options->join[i], error, error_size))
            return false;
    return precheck_listen("--health", options->health_address, error, error_size) &&
           precheck_directory("--data", options->data_path, error, error_size);
}
