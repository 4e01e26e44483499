/* A thread that takes the page faults of memory before its user does. A virtual machine can need milliseconds for one
 * huge page. */
#ifndef BASE_PREFAULT_H
#define BASE_PREFAULT_H

#include <stddef.h>

/* A hint, which replaces any earlier one. It changes no contents. The range begins on a page, and stays mapped for
 * good. Any thread. */
void prefault(void *start, size_t bytes);

#endif
