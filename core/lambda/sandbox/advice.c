/* Names the option that allows what the sandbox has refused. The kernel does not report refusals to the node, so this
 * goes by the text of the lambda's error, in any language. Each advice is true of the sandbox whatever the cause. */
#include <stdio.h>
#include <string.h>

#include "core/lambda/sandbox/sandbox__.h"

#define NETWORK      "The sandbox has no network; allow it with --network (\"network\": true)."
#define SUBPROCESSES "The sandbox cannot start programs; allow that with --subprocesses N (\"subprocesses\")."

/* `phrases` are separated by |. */
static bool mentions(const char *error, const char *phrases)
{
    while (*phrases != '\0') {
        const size_t size = strcspn(phrases, "|");
        if (memmem(error, strlen(error), phrases, size) != NULL)
            return true;
        phrases += size + (phrases[size] != '\0');
    }
    return false;
}

static const char *refused_call(const struct lambda_limits *limits, const char *error)
{
    if (mentions(error, "subprocess|fork|popen|spawn"))
        return limits->subprocesses == 0 ? SUBPROCESSES : NULL;
    if (mentions(error, "socket|onnect|urlopen"))
        return limits->network == 0 ? NETWORK : "A sandbox cannot listen or use Unix sockets; no option allows that.";
    return "The sandbox refuses some system calls; --network, --subprocesses and --devices each allow more.";
}

const char *sandbox__advice(const struct lambda_limits *limits, const char *error)
{
    if (limits->network == 0 && mentions(error, "failure in name resolution|gaierror|resolve host"))
        return NETWORK;
    if (limits->devices == 0 && mentions(error, "/dev/nv|/dev/dri|/dev/kfd|CUDA error|CUDA failure|CUDA driver|"
                                                "CUDA GPUs|CUDA-capable|NVIDIA driver|PLATFORM_NOT_FOUND"))
        return "The sandbox has no accelerator; allow one with --devices cuda or opencl (\"devices\").";
    if (mentions(error, "Operation not permitted"))
        return refused_call(limits, error);
    if (mentions(error, "File too large"))
        return "The sandbox limits the size of files; raise --scratch-mib (\"scratch_mib\").";
    if (mentions(error, "can't start new thread|pthread_create"))
        return "The sandbox limits its threads; raise --threads (\"threads\").";
    if (mentions(error, "Cannot allocate memory|Unable to allocate|MemoryError\n"))
        return "The sandbox limits its memory; raise --memory-mib (\"memory_mib\").";
    if (mentions(error, "Permission denied"))
        return "A sandbox reads only installed software and its bundle, and writes only to its working directory. Put "
               "other files in a bundle or in the store; only --isolation inprocess can open the host's.";
    return NULL;
}

void sandbox__advice_insert(const char *advice, char *error, size_t size)
{
    const size_t added = strlen(advice) + 1, room = size - 1 - added;
    size_t length = strnlen(error, room);
    while (length > 0 && (error[length] & 0xc0) == 0x80) /* within a character of UTF-8 */
        length--;
    error[length] = '\0';
    char *rest = error + strcspn(error, "\n");
    memmove(rest + added, rest, strlen(rest) + 1);
    rest[0] = '\n';
    memcpy(rest + 1, advice, added - 1);
}
