/* Varints (unsigned LEB128): seven bits a byte, the lowest first; the high bit says that more follow. */
#ifndef BASE_VARINT_H
#define BASE_VARINT_H

#include <stddef.h>
#include <stdint.h>

#define VARINT_BYTES_MAX 10

/* Gives how many bytes it wrote. */
static inline size_t varint_write(uint64_t value, uint8_t out[VARINT_BYTES_MAX])
{
    size_t size = 0;
    for (; value >= 0x80; value >>= 7)
        out[size++] = (uint8_t)(value | 0x80);
    out[size++] = (uint8_t)value;
    return size;
}

#endif
