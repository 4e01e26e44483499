/* A dense layer on an OpenCL device: for each float32 vector x under vectors/, puts W x under products/.
 *
 * W is the object models/dense, a float32 matrix in row order with as many columns as x has elements. It is transferred
 * to the device once per version, and stays there. The counter weight_transfers shows that. */
#define CL_TARGET_OPENCL_VERSION 120
#include <CL/cl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/sluice_lambda.h"

#define HANDLES_MAX 100u

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

static const char *source = "kernel void dense(global const float *w, global const float *x, global float *y, uint n)\n"
                            "{\n"
                            "    size_t row = get_global_id(0);\n"
                            "    float sum = 0;\n"
                            "    for (uint i = 0; i < n; i++)\n"
                            "        sum += w[row * n + i] * x[i];\n"
                            "    y[row] = sum;\n"
                            "}\n";

static const struct sluice_host *host;
static atomic_int uncounted_transfers; /* a loader has no context to count them with */

struct layer {
    cl_context context;
    cl_command_queue queue;
    cl_program program;
    cl_mem weights;
    uint64_t bytes;
};

/* opencl:N is the Nth device over all platforms, as `clinfo -l` lists them. */
static cl_int find_device(uint32_t index, cl_device_id *out)
{
    cl_platform_id platforms[HANDLES_MAX];
    cl_device_id devices[HANDLES_MAX];
    cl_uint platform_count = 0;
    cl_int status = clGetPlatformIDs(HANDLES_MAX, platforms, &platform_count);
    for (cl_uint i = 0; status == CL_SUCCESS && i < platform_count && i < HANDLES_MAX; i++) {
        cl_uint count = 0;
        if (clGetDeviceIDs(platforms[i], CL_DEVICE_TYPE_ALL, HANDLES_MAX, devices, &count) != CL_SUCCESS)
            continue;
        if (index < count) {
            *out = devices[index];
            return CL_SUCCESS;
        }
        index -= count;
    }
    return status == CL_SUCCESS ? CL_DEVICE_NOT_FOUND : status;
}

static void unload_layer(void *loaded, void *closure)
{
    struct layer *layer = loaded;
    (void)closure;
    if (layer->weights != NULL)
        clReleaseMemObject(layer->weights);
    if (layer->program != NULL)
        clReleaseProgram(layer->program);
    if (layer->queue != NULL)
        clReleaseCommandQueue(layer->queue);
    if (layer->context != NULL)
        clReleaseContext(layer->context);
    free(layer);
}

/* Computes y = W x. Each call has its own kernel object, so that runs can share the layer. */
static cl_int multiply(const struct layer *layer, const void *x, cl_uint columns, void *y, size_t rows)
{
    cl_int status = CL_SUCCESS;
    cl_mem in = NULL, out = NULL;
    cl_kernel kernel = clCreateKernel(layer->program, "dense", &status);
    if (status == CL_SUCCESS)
        in = clCreateBuffer(layer->context, CL_MEM_READ_ONLY | CL_MEM_COPY_HOST_PTR, columns * sizeof(float), (void *)x,
                            &status);
    if (status == CL_SUCCESS)
        out = clCreateBuffer(layer->context, CL_MEM_WRITE_ONLY, rows * sizeof(float), NULL, &status);
    const cl_mem buffers[] = {layer->weights, in, out};
    for (cl_uint i = 0; i < 3 && status == CL_SUCCESS; i++)
        status = clSetKernelArg(kernel, i, sizeof(cl_mem), (const void *)&buffers[i]);
    if (status == CL_SUCCESS)
        status = clSetKernelArg(kernel, 3, sizeof(columns), &columns);
    if (status == CL_SUCCESS)
        status = clEnqueueNDRangeKernel(layer->queue, kernel, 1, NULL, &rows, NULL, 0, NULL, NULL);
    if (status == CL_SUCCESS)
        status = clEnqueueReadBuffer(layer->queue, out, CL_TRUE, 0, rows * sizeof(float), y, 0, NULL, NULL);
    if (out != NULL)
        clReleaseMemObject(out);
    if (in != NULL)
        clReleaseMemObject(in);
    if (kernel != NULL)
        clReleaseKernel(kernel);
    return status;
}

static int load_layer(struct sluice_load *load, void *closure)
{
    struct layer *layer = calloc(1, sizeof(*layer));
    if (layer == NULL)
        return SLUICE_LAMBDA_MEMORY;
    cl_device_id device = NULL;
    layer->bytes = load->object.size;
    cl_int status = find_device(load->device_index, &device);
    if (status == CL_SUCCESS)
        layer->context = clCreateContext(NULL, 1, &device, NULL, NULL, &status);
    if (status == CL_SUCCESS)
        layer->queue = clCreateCommandQueue(layer->context, device, 0, &status);
    if (status == CL_SUCCESS)
        layer->program = clCreateProgramWithSource(layer->context, 1, &source, NULL, &status);
    if (status == CL_SUCCESS)
        status = clBuildProgram(layer->program, 1, &device, "", NULL, NULL);
    if (status == CL_SUCCESS)
        layer->weights = clCreateBuffer(layer->context, CL_MEM_READ_ONLY, layer->bytes, NULL, &status);
    if (status == CL_SUCCESS) {
        status = clEnqueueWriteBuffer(layer->queue, layer->weights, CL_TRUE, 0, layer->bytes, load->object.value, 0,
                                      NULL, NULL);
        atomic_fetch_add(&uncounted_transfers, 1);
    }
    /* Some drivers compile at the first launch. That belongs under the load timeout too. */
    float zero = 0, result = 0;
    if (status == CL_SUCCESS && layer->bytes >= sizeof(float))
        status = multiply(layer, &zero, 1, &result, 1);
    if (status != CL_SUCCESS) {
        (void)snprintf(load->error, sizeof(load->error), "OpenCL error %d on %s", status, load->device);
        unload_layer(layer, closure);
        return 1;
    }
    host->unpin(load->pin); /* the device has the bytes now */
    load->pin = NULL;
    load->loaded = layer;
    return 0;
}

static const struct sluice_resource dense = {
    .size = sizeof(dense), .key = "models/dense", .device = "opencl", .load = load_layer, .unload = unload_layer};

static int on_vector(struct sluice_context *context, const struct sluice_event *event, void *closure)
{
    const struct sluice_lambda_object *x = &event->object;
    struct sluice_loaded model;
    (void)closure;
    int result = host->resource(context, &dense, NULL, &model);
    host->counter(context, "weight_transfers", atomic_exchange(&uncounted_transfers, 0));
    if (result != 0)
        return result;
    const struct layer *layer = model.loaded;
    if (x->size == 0 || x->size % sizeof(float) != 0 || layer->bytes % x->size != 0) {
        host->fail(context, "a vector of %llu bytes does not fit a float32 matrix of %llu bytes",
                   (unsigned long long)x->size, (unsigned long long)layer->bytes);
        return 1;
    }
    size_t rows = layer->bytes / x->size;
    void *y = host->buffer(context, rows * sizeof(float));
    if (y == NULL)
        return SLUICE_LAMBDA_MEMORY;
    cl_int status = multiply(layer, x->value, (cl_uint)(x->size / sizeof(float)), y, rows);
    if (status != CL_SUCCESS) {
        host->fail(context, "OpenCL error %d", status);
        return 1;
    }
    char key[1100];
    (void)snprintf(key, sizeof(key), "products/%s", x->key + sizeof("vectors/") - 1);
    return host->put(context, key, y, rows * sizeof(float), NULL);
}

int sluice_lambda_initialize(const struct sluice_host *given, const char *config_json, void **state)
{
    (void)config_json;
    (void)state;
    host = given;
    return host->watch(host, SLUICE_PREFIX, "vectors/", on_vector, NULL);
}
