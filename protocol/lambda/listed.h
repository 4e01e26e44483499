/* The registration of on_results, a fan-in whose inputs a list names: "fan-in TIMEOUT 2 listed". Frozen. */
#ifndef SLUICE_LISTED_H
#define SLUICE_LISTED_H

#include <stdbool.h>
#include <string.h>

#define LISTED_MARK " listed"

static inline bool registration_is_listed(const char *text)
{
    return strncmp(text, "fan-in ", strlen("fan-in ")) == 0 && strstr(text, LISTED_MARK) != NULL;
}

#endif
