/* The copy-on-write copies that a run's callbacks have of its values. A put of such a copy refers to the value instead,
 * for as long as the two are equal. The same code serves the node and a sandboxed process. */
#ifndef LAMBDA_COPIES_INTERNAL_H
#define LAMBDA_COPIES_INTERNAL_H

#include "core/lambda/lambda__.h"

struct lambda__value;

/* For struct sluice_host. */
void *lambda__copy_on_write(struct sluice_context *context, void *pin, void **bytes);
/* The run's value that an effect with these bytes may refer to. NULL: none, or the callback could still change it. */
struct lambda__value *lambda__copies_value_for(struct sluice_context *context, const void *data, uint64_t size);
/* After the callbacks. The copies that they have kept stay valid. */
void lambda__copies_release(struct sluice_context *context);

#endif
