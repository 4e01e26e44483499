/* Advisory reservations of keys. */
#include <string.h>

#include "api/sluice_reservation.h"
#include "gateway/service/admin/handlers__.h"

static struct sluice_reservation request_of(const struct service_call *call)
{
    const char *key = service_text(call, "key");
    const json_t *holder = json_object_get(call->arguments, "holder");
    const char *text = json_string_value(holder);
    return (struct sluice_reservation){
        .call = call->store,
        .key = key,
        .key_size = strlen(key),
        .holder = strlen(text) == json_string_length(holder) ? text : NULL, /* a zero byte must not shorten it */
        .subject = auth_subject_name(call->subject),
        .seconds = (uint32_t)service_number(call, "seconds")};
}

void reservation__put(struct service_call *call)
{
    const struct sluice_reservation request = request_of(call);
    sluice_reserve(call->service->client, &request, HANDLER_DONE(call));
}

void reservation__delete(struct service_call *call)
{
    const struct sluice_reservation request = request_of(call);
    sluice_unreserve(call->service->client, &request, HANDLER_DONE(call));
}
