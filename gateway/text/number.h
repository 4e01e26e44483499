#ifndef GATEWAY_TEXT_NUMBER_H
#define GATEWAY_TEXT_NUMBER_H

#include <stddef.h>

#ifdef __cplusplus
extern "C" {
#endif

#define NUMBER_TEXT_BYTES 32
/* Writes a finite number with as few digits as read back exactly, in any locale. Returns the size; there is no NUL. */
size_t number_format(double number, char out[NUMBER_TEXT_BYTES]);

#ifdef __cplusplus
}
#endif

#endif
