/* Any bytes as a raw frame: an image no larger than the frame, or an error message. */
#include "core/base/panic.h"
#include "lambdas/kit/pgm.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct kit_image image;
    if (!kit_is_pgm(data, size))
        return 0;
    if (kit_pgm_decode(data, size, 2, &image) != KIT_JPEG_OK) {
        ASSERT(image.error[0] != '\0');
        return 0;
    }
    ASSERT(image.width > 0 && image.height > 0 && (size_t)image.width * image.height < size);
    free(image.pixels);
    return 0;
}
