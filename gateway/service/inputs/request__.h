/* The steps that the operations on inputs and expectations share. */
#ifndef GATEWAY_SERVICE_INPUTS_REQUEST___H
#define GATEWAY_SERVICE_INPUTS_REQUEST___H

#include "gateway/service/inputs/operations.h"
#include "gateway/service/inputs/table.h"

struct inputs_request {
    struct service_call *call;
    struct input_table *table;
    struct inputs_caller caller; /* its argument is this request */
    struct emit response;        /* JSON */
    unsigned attempts;
    uint64_t every_ms;     /* the argument; 0: it is not given */
    uint64_t heartbeat_ns; /* the time of this request's heartbeat; 0: it is not recorded yet */
    struct input_record record;
};

/* NULL: the call has been answered. */
struct inputs_request *inputs_request__create(struct service_call *call);
/* These end the request. The first two are the `done` of a call to the store, and pass its failure on. */
void inputs_request__respond(void *request, const struct sluice_answer *answer);
/* The same after a write of a record, of which it first tells the gateways. */
void inputs_request__signal(void *request, const struct sluice_answer *answer);
void inputs_request__refuse(struct inputs_request *self, enum sluice_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* These end the request if they return false. */
bool inputs_request__read_interval(struct inputs_request *self);
bool inputs_request__check_name(struct inputs_request *self, const char *parameter, bool may_be_root);

/* Creates the volatile pool if necessary. */
void inputs_request__prepare(struct inputs_request *self, sluice_done done);

#endif
