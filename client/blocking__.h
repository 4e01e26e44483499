/* Answers that outlive their callback, for the blocking API. */
#ifndef CLIENT_BLOCKING_INTERNAL_H
#define CLIENT_BLOCKING_INTERNAL_H

#include "api/sluice_blocking.h"

#define BLOCKING__IN_CALLBACK "a blocking call cannot be made from inside a callback of its client"

/* A deep copy in one allocation. Without memory it returns a static answer with SLUICE_MEMORY. */
struct sluice_answer *blocking__copy(const struct sluice_answer *answer);
/* An answer that has only a status; a NULL `detail` stands for the status's own text. */
struct sluice_answer *blocking__status(enum sluice_status status, const char *detail);
/* Is it the answer that blocking__copy returns when it has no memory? */
bool blocking__failed(const struct sluice_answer *answer);

#endif
