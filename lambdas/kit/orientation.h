/* The EXIF orientation, with which a camera marks an image that is stored turned or mirrored. */
#ifndef LAMBDA_KIT_ORIENTATION_H
#define LAMBDA_KIT_ORIENTATION_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#define KIT_UPRIGHT  1u
#define KIT_SIDEWAYS 5u /* from this orientation on, width and height are swapped */

static inline uint32_t kit_exif_number(const uint8_t *tiff, size_t at, size_t size)
{
    uint32_t number = 0;
    for (size_t i = 0; i < size; i++)
        number = number << 8 | tiff[at + (tiff[0] == 'M' ? i : size - 1 - i)];
    return number;
}

/* From 1 to 8, for the contents of a JPEG's APP1 segment. Like a viewer, it takes a malformed one as upright. */
static inline uint32_t kit_exif_orientation(const uint8_t *segment, size_t size)
{
    enum { PREFIX = 6, HEADER = 8, ENTRY = 12, TAG = 0x0112, TYPE_LONG = 4 };
    if (size < PREFIX + HEADER || (memcmp(segment, "Exif\0\0II", 8) != 0 && memcmp(segment, "Exif\0\0MM", 8) != 0))
        return KIT_UPRIGHT;
    const uint8_t *tiff = segment + PREFIX;
    size -= PREFIX;
    size_t at = kit_exif_number(tiff, 4, 4);
    if (at > size - 2)
        return KIT_UPRIGHT;
    uint32_t count = kit_exif_number(tiff, at, 2);
    for (at += 2; count > 0 && size - at >= ENTRY; count--, at += ENTRY) {
        const uint32_t value = kit_exif_number(tiff, at + 8, kit_exif_number(tiff, at + 2, 2) == TYPE_LONG ? 4 : 2);
        if (kit_exif_number(tiff, at, 2) == TAG && value >= 1 && value <= 8)
            return value;
    }
    return KIT_UPRIGHT;
}

/* An upright copy of the pixels, to be freed; NULL: out of memory. */
static inline uint8_t *kit_upright_pixels(const uint8_t *pixels, size_t width, size_t height, size_t channels,
                                          uint32_t orientation)
{
    const bool flips_x = orientation == 2 || orientation == 3 || orientation == 7 || orientation == 8;
    const bool flips_y = orientation == 3 || orientation == 4 || orientation == 6 || orientation == 7;
    uint8_t *out = malloc(width * height * channels);
    for (size_t y = 0; out != NULL && y < height; y++) {
        for (size_t x = 0; x < width; x++) {
            const size_t from = (flips_y ? height - 1 - y : y) * width + (flips_x ? width - 1 - x : x);
            const size_t to = orientation >= KIT_SIDEWAYS ? x * height + y : y * width + x;
            memcpy(out + to * channels, pixels + from * channels, channels);
        }
    }
    return out;
}

#endif
