/* A dense layer on a CUDA device: the same lambda as ../opencl/dense.c. It has been compiled, but never run on a GPU.
 */
#include <atomic>
#include <cstdio>
#include <cuda_runtime.h>
#include <new>

#include "api/sluice_lambda.h"

const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;

namespace
{

const sluice_host *host;
std::atomic<int> uncounted_transfers; /* a loader has no context to count them with */
sluice_resource dense;

struct layer {
    int device;
    float *weights;
    uint64_t bytes;
};

__global__ void dense_kernel(const float *w, const float *x, float *y, size_t columns, size_t rows)
{
    size_t row = size_t{blockIdx.x} * blockDim.x + threadIdx.x;
    if (row >= rows)
        return;
    float sum = 0;
    for (size_t i = 0; i < columns; i++)
        sum += w[row * columns + i] * x[i];
    y[row] = sum;
}

void unload_layer(void *loaded, void *)
{
    auto *self = static_cast<layer *>(loaded);
    if (self->weights != nullptr && cudaSetDevice(self->device) == cudaSuccess)
        cudaFree(self->weights);
    delete self;
}

int load_layer(sluice_load *load, void *closure)
{
    auto *self = new (std::nothrow) layer{static_cast<int>(load->device_index), nullptr, load->object.size};
    if (self == nullptr)
        return SLUICE_LAMBDA_MEMORY;
    cudaError_t status = cudaSetDevice(self->device);
    if (status == cudaSuccess)
        status = cudaMalloc(&self->weights, self->bytes);
    if (status == cudaSuccess) {
        status = cudaMemcpy(self->weights, load->object.value, self->bytes, cudaMemcpyHostToDevice);
        uncounted_transfers++;
    }
    if (status != cudaSuccess) {
        std::snprintf(load->error, sizeof(load->error), "CUDA error on %s: %s", load->device,
                      cudaGetErrorString(status));
        unload_layer(self, closure);
        return 1;
    }
    host->unpin(load->pin); /* the device has the bytes now */
    load->pin = nullptr;
    load->loaded = self;
    return 0;
}

/* Computes y = W x. The current device belongs to the thread, so each run selects it. */
cudaError_t multiply(const layer &self, const void *x, size_t columns, void *y, size_t rows)
{
    const unsigned threads = 256, blocks = static_cast<unsigned>((rows + threads - 1) / threads);
    float *vectors = nullptr; /* x, then y */
    cudaError_t status = cudaSetDevice(self.device);
    if (status == cudaSuccess)
        status = cudaMalloc(&vectors, (columns + rows) * sizeof(float));
    if (status == cudaSuccess)
        status = cudaMemcpy(vectors, x, columns * sizeof(float), cudaMemcpyHostToDevice);
    if (status == cudaSuccess) {
        dense_kernel<<<blocks, threads>>>(self.weights, vectors, vectors + columns, columns, rows);
        status = cudaGetLastError();
    }
    if (status == cudaSuccess)
        status = cudaMemcpy(y, vectors + columns, rows * sizeof(float), cudaMemcpyDeviceToHost);
    cudaFree(vectors);
    return status;
}

int on_vector(sluice_context *context, const sluice_event *event, void *)
{
    const sluice_lambda_object &x = event->object;
    sluice_loaded model;
    int result = host->resource(context, &dense, nullptr, &model);
    host->counter(context, "weight_transfers", uncounted_transfers.exchange(0));
    if (result != 0)
        return result;
    const layer &self = *static_cast<const layer *>(model.loaded);
    if (x.size == 0 || x.size % sizeof(float) != 0 || self.bytes == 0 || self.bytes % x.size != 0) {
        host->fail(context, "a vector of %llu bytes does not fit a float32 matrix of %llu bytes",
                   static_cast<unsigned long long>(x.size), static_cast<unsigned long long>(self.bytes));
        return 1;
    }
    size_t rows = self.bytes / x.size;
    void *y = host->buffer(context, rows * sizeof(float));
    if (y == nullptr)
        return SLUICE_LAMBDA_MEMORY;
    cudaError_t status = multiply(self, x.value, x.size / sizeof(float), y, rows);
    if (status != cudaSuccess) {
        host->fail(context, "CUDA error: %s", cudaGetErrorString(status));
        return 1;
    }
    char key[1100];
    std::snprintf(key, sizeof(key), "products/%s", x.key + sizeof("vectors/") - 1);
    return host->put(context, key, y, rows * sizeof(float), nullptr);
}

} // namespace

int sluice_lambda_initialize(const sluice_host *given, const char *, void **)
{
    host = given;
    dense = {sizeof(dense), 0, "models/dense", "cuda", load_layer, unload_layer, nullptr};
    return host->watch(host, SLUICE_PREFIX, "vectors/", on_vector, nullptr);
}
