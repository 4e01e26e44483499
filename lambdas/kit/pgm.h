/* Raw grayscale frames: binary PGM ("P5") with 8 bits per pixel and no comments, as ffmpeg and OpenCV write it. */
#ifndef LAMBDA_KIT_PGM_H
#define LAMBDA_KIT_PGM_H

#include "lambdas/kit/jpeg.h"

static inline int kit_is_pgm(const void *data, uint64_t size)
{
    return size >= 2 && memcmp(data, "P5", 2) == 0;
}

/* Like kit_jpeg_decode: averages squares of pixels, while at least `width_min` of them stay in a row. */
static inline enum kit_jpeg_result kit_pgm_decode(const void *data, uint64_t size, uint32_t width_min,
                                                  struct kit_image *image)
{
    char header[32] = {0}, *end = header + 2;
    memset(image, 0, sizeof(*image));
    memcpy(header, data, size < sizeof(header) ? size : sizeof(header) - 1);
    unsigned long width = strtoul(end, &end, 10), height = strtoul(end, &end, 10), white = strtoul(end, &end, 10);
    uint64_t start = (uint64_t)(end - header) + 1;
    if (width == 0 || width > UINT16_MAX || height == 0 || height > UINT16_MAX || white != 255 ||
        size != start + (uint64_t)width * height) {
        snprintf(image->error, sizeof(image->error), "expected \"P5 WIDTH HEIGHT 255\" and one byte per pixel");
        return KIT_JPEG_DAMAGED;
    }
    size_t step = width / width_min < height ? width / width_min : height;
    step = step > 0 ? step : 1;
    image->full_width = (uint32_t)width;
    image->full_height = (uint32_t)height;
    image->width = (uint32_t)(width / step);
    image->height = (uint32_t)(height / step);
    image->channels = 1;
    image->pixels = malloc((size_t)image->width * image->height);
    if (image->pixels == NULL)
        return KIT_JPEG_MEMORY;
    for (size_t y = 0; y < image->height; y++) {
        for (size_t x = 0; x < image->width; x++) {
            const uint8_t *row = (const uint8_t *)data + start + (y * width + x) * step;
            uint64_t sum = 0;
            for (size_t down = 0; down < step; down++, row += width)
                for (size_t across = 0; across < step; across++)
                    sum += row[across];
            image->pixels[y * image->width + x] = (uint8_t)(sum / (step * step));
        }
    }
    return KIT_JPEG_OK;
}

#endif
