/* Finds out whether this is the only gateway, without regular writes.
 *
 * A gateway writes its ID to one key when it starts, and when the volatile pool has lost that key. A gateway that
 * reads another's ID empties the key. So a gateway that still reads its own ID is alone. */
#include <string.h>

#include "core/base/clock.h"
#include "gateway/service/inputs/monitor__.h"

static void set_alone(struct input_monitor *monitor, bool alone)
{
    pthread_mutex_lock(&monitor->table->lock);
    monitor->table->alone = alone;
    pthread_mutex_unlock(&monitor->table->lock);
}

static void on_claimed(void *arg, const struct sluice_answer *answer)
{
    struct input_monitor *monitor = arg;
    monitor->claimed = answer->status == SLUICE_OK;
    monitor->disturbed_ns = clock_monotonic_ns(); /* another gateway may have kept the heartbeats so far */
    monitor->on_presence(monitor, answer);
}

static void on_read(void *arg, const struct sluice_answer *answer)
{
    struct input_monitor *monitor = arg;
    const struct inputs_caller caller = {.client = monitor->service->client, .arg = monitor};
    const struct sluice_object *object = answer->status == SLUICE_OK ? &answer->objects[0] : NULL;
    const bool own = object != NULL && object->data_size == strlen(monitor->id) &&
                     memcmp(object->data, monitor->id, object->data_size) == 0;
    struct sluice_operation put = {.kind = SLUICE_PUT, .key = INPUTS_PRESENCE_KEY};
    set_alone(monitor, own);
    if (inputs_absent(answer) || (object != NULL && !monitor->claimed)) {
        put.data = monitor->id;
        put.data_size = strlen(monitor->id);
        inputs_write(&caller, put, on_claimed);
    } else if (object != NULL && object->size > 0 && !own) {
        inputs_write(&caller, put, monitor->on_presence);
    } else {
        monitor->on_presence(monitor, answer);
    }
}

void presence__update(struct input_monitor *monitor, sluice_done done)
{
    monitor->on_presence = done;
    inputs_get(&(struct inputs_caller){.client = monitor->service->client, .arg = monitor}, INPUTS_PRESENCE_KEY, false,
               on_read);
}
