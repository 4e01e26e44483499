/* Sizes as people type them, for options, policies and manifests. */
#ifndef PROTOCOL_SIZE_H
#define PROTOCOL_SIZE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* For error messages: "expected " SIZE_EXPECTED. */
#define SIZE_EXPECTED "a size such as 1048576, 512MiB or 1G"

/* Parses `length` bytes as a number of bytes with an optional unit, in any letter case and after optional blanks:
 *
 *   B                                 bytes
 *   K, M, G, T, P; Ki …; KiB …        powers of 1024
 *   KB, MB, GB, TB, PB                powers of 1000
 *
 * With a unit above a byte, the number may have up to nine decimals ("1.5G"); the result is rounded down to whole
 * bytes. Returns false for any other text, for a result beyond 64 bits, and for a nonzero size below one byte. */
bool size_parse(const char *text, size_t length, uint64_t *out);

/* Writes the shortest exact form in binary units, such as "64MiB" or "1000", which size_parse reads back. */
#define SIZE_TEXT_BYTES 24
void size_format(uint64_t size, char out[SIZE_TEXT_BYTES]);

#endif
