/* Any bytes as a content type, a NUL and a .npy value: no more samples than bytes, or an error message. */
#include "api/sluice_lambda.h"
#include "core/base/panic.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint8_t *nul = memchr(data, 0, size);
    if (nul == nullptr)
        return 0;
    const struct sluice_lambda_object object = {
        .content_type = (const char *)data, .value = nul + 1, .size = size - (size_t)(nul + 1 - data)};
    struct sluice_samples samples;
    if (sluice_samples_decode(&object, &samples) != 0) {
        ASSERT(samples.error != nullptr && samples.values == nullptr);
        return 0;
    }
    ASSERT(samples.error == nullptr && samples.rate >= 0);
    ASSERT(samples.channels > 0 && samples.count <= object.size / samples.channels);
    free(samples.values);
    return 0;
}
