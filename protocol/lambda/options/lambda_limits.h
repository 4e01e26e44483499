/* The limits of a lambda. A manifest asks for them (they are rows of lambda_option_table), and each node caps them. */
#ifndef SLUICE_LAMBDA_LIMITS_H
#define SLUICE_LAMBDA_LIMITS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define LAMBDA_TIME_MS_MAX 600000u /* of a load timeout or a deadline */

/* In the order of the manifest's names. */
enum lambda_device { LAMBDA_DEVICE_CUDA = 1, LAMBDA_DEVICE_OPENCL = 2 };

/* In a manifest and in a node's caps, 0 selects the default. It is also sent with WIRE_FLAG_LIMITS. */
struct lambda_limits {
    uint32_t load_timeout_ms;
    uint32_t deadline_ms;
    /* The others need a sandbox. */
    uint32_t memory_mib;   /* resident, of each process */
    uint32_t threads;      /* of a sandbox, including its subprocesses */
    uint32_t processes;    /* sandboxes on one node */
    uint32_t subprocesses; /* of a sandbox, at a time */
    uint32_t scratch_mib;
    uint32_t network; /* 1: outbound connections */
    uint32_t devices; /* a set of enum lambda_device */
};
_Static_assert(sizeof(struct lambda_limits) == 36, "frozen layout");

/* The caps of a store whose lambdas are trusted anyway, in the form that lambda_caps_parse reads. */
#define LAMBDA_CAPS_TRUSTED                                                                                            \
    "load_timeout_ms=600000,deadline_ms=600000,memory_mib=1048576,threads=4096,subprocesses=256,scratch_mib=1048576,"  \
    "network=yes"

/* The name of the first limit that is set and needs a sandbox; NULL if there is none. */
const char *lambda_limits_need_sandbox(const struct lambda_limits *self);
/* Reads "NAME=VALUE,…" and overwrites the caps that it names. False with a message in `error`. */
bool lambda_caps_parse(struct lambda_limits *caps, const char *text, char *error, size_t size);
/* Replaces each 0 in `caps` by the default cap. */
void lambda_caps_complete(struct lambda_limits *caps);
/* Gives the limits in effect: those `wanted`, and for the others the `defaults` within the caps. False with a message
 * in `error` if one exceeds its cap; `out` has the cap in its place. */
bool lambda_limits_resolve(const struct lambda_limits *wanted, const struct lambda_limits *defaults,
                           const struct lambda_limits *caps, struct lambda_limits *out, char *error, size_t size);

#endif
