/* The call of a pipeline. The rules of data.h hold. */
#ifndef GATEWAY_SERVICE_INVOKE_H
#define GATEWAY_SERVICE_INVOKE_H

#include "gateway/service/call.h"

/* `write` is one put. The caller must also be allowed to read the prefix `result`. `has_gone` is as for
 * sluice_invoke_for. */
void service_invoke(struct service_call *call, struct sluice_write *write, const char *result,
                    bool (*has_gone)(void *arg), sluice_done done, void *arg);

#endif
