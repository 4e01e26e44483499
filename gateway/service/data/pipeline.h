/* The handler of pipelined puts. */
#ifndef GATEWAY_SERVICE_PIPELINE_H
#define GATEWAY_SERVICE_PIPELINE_H

#include "gateway/service/call.h"

void pipeline__run(struct service_call *call);

#endif
