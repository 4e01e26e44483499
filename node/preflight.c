#include "node/preflight.h"

#include <errno.h>
#include <linux/seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "core/lambda/sandbox/sandbox.h"
#include "core/rdma/fabric.h"

#define BASE_BYTES (UINT64_C(64) << 20)

void preflight_fill_defaults(struct node_options *options)
{
    if (options->free_percent_min == 0)
        options->free_percent_min = 5;
    if (options->segment_bytes == 0)
        options->segment_bytes = 64u << 20;
    if (options->cache_bytes == 0)
        options->cache_bytes = 256u << 20;
    if (options->peer_timeout_max_ms == 0)
        options->peer_timeout_max_ms = 3000;
    if (options->volatile_bytes == 0)
        options->volatile_bytes = 1u << 30;
}

uint64_t preflight_memory_bytes(const struct node_options *options)
{
    return BASE_BYTES + 2 * options->cache_bytes + options->volatile_bytes;
}

/* A kernel with filters gets as far as reading this one. */
bool preflight_has_seccomp(void)
{
    return prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, NULL, 0, 0) != 0 && errno == EFAULT;
}

const char *preflight_sandbox_warning(void)
{
    return sandbox_warning();
}

bool preflight_check_device(const struct node_options *options, const char *device, bool sandboxed, char *error,
                            size_t error_size)
{
    const struct lambda_host_options host = {.directory = access("/tmp", W_OK) == 0 ? "/tmp" : options->data_path,
                                             .scratch_directory = options->lambda_scratch_path,
                                             .environment = options->lambda_environment,
                                             .caps = options->lambda_caps};
    return sandbox_probe(&host, device, sandboxed ? LAMBDA_SANDBOXED : LAMBDA_TRUSTED, error, error_size);
}

const char *preflight_device_files(const char *device)
{
    return sandbox_device_files(sandbox_device_kind(device));
}

static bool any_verbs(const char *const *addresses, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const char *equals = strchr(addresses[i], '='); /* a peer is ID=ADDRESS */
        if (strncmp(equals != NULL ? equals + 1 : addresses[i], "verbs:", strlen("verbs:")) == 0)
            return true;
    }
    return false;
}

bool preflight_uses_verbs(const struct node_options *options)
{
    return any_verbs(options->listen, options->listen_count) || any_verbs(options->peers, options->peer_count) ||
           any_verbs(options->join, options->join_count);
}

bool preflight_check_verbs(const struct node_options *options, char *error, size_t error_size)
{
    uint64_t members = UINT64_C(1) << options->id % 64;
    for (size_t i = 0; i < options->peer_count; i++)
        members |= UINT64_C(1) << strtoull(options->peers[i], NULL, 10) % 64;
    const struct fabric_options wanted = {.size = sizeof(wanted),
                                          .identity = {.role = FABRIC_ROLE_NODE, .node = 1},
                                          .nodes_expected = (uint32_t)__builtin_popcountll(members)};
    struct fabric *fabric = NULL;
    enum sluice_status status = fabric_create(&wanted, &fabric);
    if (status != SLUICE_OK) {
        (void)snprintf(error, error_size, "the fabric cannot be opened: %s", sluice_status_text(status));
        return false;
    }
    status = fabric_check_verbs(fabric, error, error_size);
    fabric_destroy(fabric);
    return status == SLUICE_OK;
}
