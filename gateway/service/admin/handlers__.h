/* The handlers that the table of operations names. Each one is called with checked arguments by a caller that may call
 * it, and answers exactly once through call->done. */
#ifndef GATEWAY_SERVICE_HANDLERS___H
#define GATEWAY_SERVICE_HANDLERS___H

#include "gateway/service/call.h"

/* The first and the last arguments of a libsluice call whose answer is that of the operation. */
#define HANDLER_CLIENT(call) (call)->service->client, &(call)->store
#define HANDLER_DONE(call)   (call)->done, (call)->arg

void cause__find(struct service_call *call);

void removal__delete_prefix(struct service_call *call);
void removal__purge(struct service_call *call);
void removal__withdraw(struct service_call *call);
void labels__change(struct service_call *call);

void reservation__put(struct service_call *call);
void reservation__delete(struct service_call *call);

void upload__create(struct service_call *call);
void upload__get(struct service_call *call);
void upload__add_chunk(struct service_call *call);
void upload__try(struct service_call *call);
void upload__delete(struct service_call *call);

void pool__get(struct service_call *call);
void pool__put(struct service_call *call);
void pool__patch(struct service_call *call);
void pool__delete(struct service_call *call);

void preview__run(struct service_call *call);

void hold__get(struct service_call *call);
void hold__put(struct service_call *call);
void hold__delete(struct service_call *call);

void mirror__put(struct service_call *call);
void mirror__get(struct service_call *call);
void mirror__delete(struct service_call *call);

void lambda__get(struct service_call *call);
void lambda__upload(struct service_call *call);
void lambda__configure(struct service_call *call);
void lambda__patch(struct service_call *call);
void lambda__delete(struct service_call *call);
void lambda__enable(struct service_call *call);
void lambda__disable(struct service_call *call);
void lambda__cancel_backfill(struct service_call *call);
void lambda__rollback(struct service_call *call);
void lambda__replay(struct service_call *call);
void lambda__skip(struct service_call *call);

void canary__share(struct service_call *call);
void canary__promote(struct service_call *call);
void canary__drop(struct service_call *call);

void key__get(struct service_call *call);
void key__put(struct service_call *call);
void key__delete(struct service_call *call);

void rules__get(struct service_call *call);
void rules__put(struct service_call *call);
void rules__delete(struct service_call *call);
void alerts__list(struct service_call *call);

void graph__get(struct service_call *call);
void graph__put(struct service_call *call);
void graph__delete(struct service_call *call);

void token__create(struct service_call *call);
void token__list(struct service_call *call);
void token__describe_caller(struct service_call *call);
void token__expire(struct service_call *call);
void token__revoke(struct service_call *call);
void ticket__create(struct service_call *call);

void nodes__add(struct service_call *call);
void nodes__remove(struct service_call *call);
void nodes__replace(struct service_call *call);
void nodes__enable_balancing(struct service_call *call);
void nodes__disable_balancing(struct service_call *call);
void nodes__recover(struct service_call *call);
void nodes__transfer(struct service_call *call);

void status__cluster(struct service_call *call);
void status__health(struct service_call *call);
void status__ready(struct service_call *call);
/* Its document is Prometheus text. */
void status__metrics(struct service_call *call);

#endif
