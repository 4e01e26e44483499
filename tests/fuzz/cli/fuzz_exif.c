/* Any bytes as a JPEG's APP1 segment: a valid orientation, and no read beyond the end. */
#include "core/base/panic.h"
#include "lambdas/kit/orientation.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const uint32_t orientation = kit_exif_orientation(data, size);
    ASSERT(orientation >= 1 && orientation <= 8);
    return 0;
}
