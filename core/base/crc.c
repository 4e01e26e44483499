#include "core/base/crc.h"

#include <isa-l/crc.h>

/* ISA-L counts in int. */
#define CHUNK_BYTES_MAX ((size_t)1 << 30)

uint32_t crc32c_extend(uint32_t crc, const void *data, size_t len)
{
    /* ISA-L works on the bare register: both inversions of the standard form are the caller's. Its parameter lacks a
     * const. */
    unsigned char *bytes = (unsigned char *)(uintptr_t)data;
    uint32_t state = ~crc;
    while (len > 0) {
        size_t chunk = len < CHUNK_BYTES_MAX ? len : CHUNK_BYTES_MAX;
        state = crc32_iscsi(bytes, (int)chunk, state);
        bytes += chunk;
        len -= chunk;
    }
    return ~state;
}

uint32_t crc32c(const void *data, size_t len)
{
    if (len == 0 || len > CHUNK_BYTES_MAX)
        return crc32c_extend(0, data, len);
    return ~crc32_iscsi((unsigned char *)(uintptr_t)data, (int)len, ~0u);
}

/* Polynomials over GF(2) modulo Castagnoli's, with x^0 in the highest bit. */
static uint32_t multiply(uint32_t a, uint32_t b)
{
    uint32_t product = 0;
    for (; a != 0; a <<= 1) {
        product ^= (a & 0x80000000u) != 0 ? b : 0;
        b = (b >> 1) ^ ((b & 1) != 0 ? 0x82F63B78u : 0);
    }
    return product;
}

/* Appending n bytes multiplies the first CRC by x^(8n). The inversions of the standard form cancel. */
uint32_t crc32c_combine(uint32_t first, uint32_t second, size_t second_len)
{
    for (uint32_t power = 0x80000000u >> 8; second_len != 0; second_len >>= 1, power = multiply(power, power))
        if ((second_len & 1) != 0)
            first = multiply(first, power);
    return first ^ second;
}
