/* The state that a reading reports, such as "running", "true" or "3". python/sluice/_states.py has the same rules. */
#ifndef BASE_STATE_NAME_H
#define BASE_STATE_NAME_H

#include "protocol/series/reading.h"

/* False: the reading lacks the member, or has an object or an array there, so the previous state lasts. An empty name
 * stands for null, NaN or an empty text, after which the state is unknown. */
bool state_name_find(struct json_text text, const struct reading_path *path, char out[SLUICE_STATE_BYTES_MAX + 1]);

#endif
