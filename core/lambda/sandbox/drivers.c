/* Initializes a device through its vendor's library, which the node does not link. The process exits afterwards, so
 * nothing is released. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/sandbox/sandbox__.h"

#define OPENCL_LIST_MAX    64u
#define OPENCL_ALL_DEVICES UINT32_MAX

/* Each writes the reason for a failure to the descriptor `report`. */
static void *function(int report, const char *library, const char *name)
{
    void *handle = dlopen(library, RTLD_NOW);
    void *found = handle == NULL ? NULL : dlsym(handle, name);
    if (found == NULL)
        (void)dprintf(report, "%s\n", dlerror());
    return found;
}

static bool succeeded(int report, const char *call, int code)
{
    if (code != 0)
        (void)dprintf(report, "%s returns error %d\n", call, code);
    return code == 0;
}

static bool start_cuda(int report, unsigned index)
{
    static const char library[] = "libcuda.so.1";
    int (*init)(unsigned) = function(report, library, "cuInit");
    int (*get)(int *, int) = function(report, library, "cuDeviceGet");
    int (*retain)(void **, int) = function(report, library, "cuDevicePrimaryCtxRetain");
    int device = 0;
    void *context = NULL;
    return init != NULL && get != NULL && retain != NULL && succeeded(report, "cuInit", init(0)) &&
           succeeded(report, "cuDeviceGet", get(&device, (int)index)) &&
           succeeded(report, "cuDevicePrimaryCtxRetain", retain(&context, device));
}

/* The index counts the devices of all platforms. */
static bool start_opencl(int report, unsigned index)
{
    static const char library[] = "libOpenCL.so.1";
    int (*get_platforms)(unsigned, void **, unsigned *) = function(report, library, "clGetPlatformIDs");
    int (*get_devices)(void *, uint64_t, unsigned, void **, unsigned *) = function(report, library, "clGetDeviceIDs");
    void *(*create)(void *, unsigned, void **, void *, void *, int *) = function(report, library, "clCreateContext");
    void *platforms[OPENCL_LIST_MAX], *devices[OPENCL_LIST_MAX];
    unsigned platform_count = 0, total = 0;
    int code = 0;
    if (get_platforms == NULL || get_devices == NULL || create == NULL ||
        !succeeded(report, "clGetPlatformIDs", get_platforms(OPENCL_LIST_MAX, platforms, &platform_count)))
        return false;
    for (unsigned i = 0; i < platform_count && i < OPENCL_LIST_MAX && total < OPENCL_LIST_MAX; i++) {
        unsigned count = 0;
        if (get_devices(platforms[i], OPENCL_ALL_DEVICES, OPENCL_LIST_MAX - total, devices + total, &count) == 0)
            total += count;
    }
    if (index >= total || index >= OPENCL_LIST_MAX) {
        (void)dprintf(report, "OpenCL lists %u device%s\n", total, total == 1 ? "" : "s");
        return false;
    }
    (void)create(NULL, 1, &devices[index], NULL, NULL, &code);
    return succeeded(report, "clCreateContext", code);
}

uint32_t sandbox_device_kind(const char *name)
{
    return strncmp(name, "cuda:", strlen("cuda:")) == 0 ? LAMBDA_DEVICE_CUDA : LAMBDA_DEVICE_OPENCL;
}

bool sandbox__driver_start(const char *device, int report)
{
    const unsigned index = (unsigned)strtoul(device + strcspn(device, ":") + 1, NULL, 10);
    return sandbox_device_kind(device) == LAMBDA_DEVICE_CUDA ? start_cuda(report, index) : start_opencl(report, index);
}
