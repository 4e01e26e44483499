#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_reservation.h"
#include "gateway/service/inputs/request__.h"

struct inputs_request *inputs_request__create(struct service_call *call)
{
    struct inputs_request *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        (void)service_no_memory(call);
        service_fail(call, call->done, call->arg);
        return NULL;
    }
    self->call = call;
    self->table = call->service->shared->inputs;
    self->caller =
        (struct inputs_caller){.client = call->service->client, .timeout_ms = call->store.timeout_ms, .arg = self};
    return self;
}

void inputs_request__respond(void *request, const struct sluice_answer *answer)
{
    struct inputs_request *self = request;
    struct service_call *call = self->call;
    emit_char(&self->response, '\0');
    if (answer->status != SLUICE_OK) { /* without its objects, which are the store's own */
        call->done(call->arg, &(struct sluice_answer){.status = answer->status,
                                                      .detail = answer->detail,
                                                      .retry_after_ms = answer->retry_after_ms});
    } else if (self->response.failed) {
        (void)service_no_memory(call);
        service_fail(call, call->done, call->arg);
    } else {
        service_succeed(call, (const char *)self->response.out.data);
    }
    emit_free(&self->response);
    free(self);
}

void inputs_request__signal(void *request, const struct sluice_answer *answer)
{
    struct inputs_request *self = request;
    const struct sluice_operation signal = {.kind = SLUICE_PUT, .key = INPUTS_CHANGE_KEY};
    if (answer->status == SLUICE_OK)
        inputs_write(&self->caller, signal, inputs_request__respond);
    else
        inputs_request__respond(self, answer);
}

void inputs_request__refuse(struct inputs_request *self, enum sluice_status status, const char *format, ...)
{
    char why[SERVICE_WHY_BYTES];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(why, sizeof(why), format, arguments);
    va_end(arguments);
    inputs_request__respond(self, &(struct sluice_answer){.status = status, .detail = why});
}

bool inputs_request__read_interval(struct inputs_request *self)
{
    const json_t *every = json_object_get(self->call->arguments, "every");
    const char *text = json_string_value(every);
    if (text == NULL)
        return true;
    if (strlen(text) == json_string_length(every))
        self->every_ms = input_every_parse(text);
    if (self->every_ms != 0)
        return true;
    inputs_request__refuse(self, SLUICE_INVALID, "every must be " INPUT_EVERY_EXPECTED);
    return false;
}

bool inputs_request__check_name(struct inputs_request *self, const char *parameter, bool may_be_root)
{
    const char *name = service_text(self->call, parameter);
    if (name[0] == '\0' && !may_be_root)
        inputs_request__refuse(self, SLUICE_INVALID, "%s must be a key or a prefix other than /", parameter);
    else if (strcmp(name, "_sluice") == 0 || auth_internal(name, strlen(name)))
        inputs_request__refuse(self, SLUICE_INVALID, "%s cannot be below _sluice/, which is reserved for the store",
                               parameter);
    else
        return true;
    return false;
}

/* The first reservation creates the pool. */
void inputs_request__prepare(struct inputs_request *self, sluice_done done)
{
    const struct sluice_reservation reservation = {.call = {.timeout_ms = self->caller.timeout_ms, .admin = true},
                                                   .key = INPUTS_CHANGE_KEY,
                                                   .key_size = strlen(INPUTS_CHANGE_KEY),
                                                   .holder = "gateway",
                                                   .seconds = 1};
    if (inputs_have_pool(self->caller.client))
        done(self, &(struct sluice_answer){.status = SLUICE_OK, .detail = ""});
    else
        sluice_reserve(self->caller.client, &reservation, done, self);
}
