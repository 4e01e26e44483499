/* What the clients of a group tell each other: the highest times and the newest cluster map. A client publishes before
 * it runs the callbacks that could reveal them. */
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "api/sluice_group.h"
#include "client/client__.h"
#include "core/base/memory/buf.h"
#include "core/base/panic.h"

struct sluice_group {
    _Atomic uint64_t seen_time, restored_time;
    _Atomic uint64_t map_epoch; /* of `map`; written under `lock` */
    pthread_mutex_t lock;
    struct buf *map; /* its text; under `lock`; NULL: none yet */
};

struct sluice_group *sluice_group_create(void)
{
    struct sluice_group *self = calloc(1, sizeof(*self));
    if (self != NULL)
        pthread_mutex_init(&self->lock, NULL);
    return self;
}

void sluice_group_destroy(struct sluice_group *group)
{
    if (group == NULL)
        return;
    buf_unref(group->map);
    pthread_mutex_destroy(&group->lock);
    free(group);
}

void sluice_group_join(struct sluice_group *group, struct sluice_client *client)
{
    ASSERT(client->group == NULL && client->map == NULL);
    client->group = group;
}

static void raise_to(_Atomic uint64_t *shared, uint64_t value)
{
    uint64_t known = atomic_load(shared);
    while (known < value && !atomic_compare_exchange_weak(shared, &known, value))
        ;
}

void group__publish_times(const struct sluice_client *client)
{
    if (client->group == NULL)
        return;
    raise_to(&client->group->seen_time, client->seen_time);
    raise_to(&client->group->restored_time, client->restored_time);
}

void group__lower_times(const struct sluice_client *client, uint64_t time)
{
    uint64_t seen = client->seen_time, restored = client->restored_time;
    if (client->group == NULL)
        return;
    if (restored > time)
        (void)atomic_compare_exchange_strong(&client->group->restored_time, &restored, time);
    (void)atomic_compare_exchange_strong(&client->group->seen_time, &seen, time);
}

void group__publish_map(const struct sluice_client *client, const uint8_t *text, size_t size)
{
    struct sluice_group *self = client->group;
    if (self == NULL)
        return;
    pthread_mutex_lock(&self->lock);
    /* Without memory, the others get the map from the nodes a moment later. */
    struct buf *copy = client->map->epoch > atomic_load(&self->map_epoch) ? buf_dup(text, (uint32_t)size) : NULL;
    if (copy != NULL) {
        buf_unref(self->map);
        self->map = copy;
        atomic_store(&self->map_epoch, client->map->epoch);
    }
    pthread_mutex_unlock(&self->lock);
}

static void take_map(struct sluice_group *self, struct sluice_client *client)
{
    pthread_mutex_lock(&self->lock);
    struct buf *map = buf_ref(self->map);
    pthread_mutex_unlock(&self->lock);
    ASSERT(!client->processing);
    client->processing = true;
    route__take_map(client, map->data, map->size);
    client->processing = false;
    buf_unref(map);
}

void sluice_group_catch_up(struct sluice_client *client)
{
    struct sluice_group *self = client->group;
    if (self == NULL)
        return;
    /* In the reverse order of publishing, so that restored_time <= seen_time. */
    uint64_t restored = atomic_load(&self->restored_time);
    client__saw_time(client, atomic_load(&self->seen_time));
    if (restored > client->restored_time)
        client->restored_time = restored;
    if (atomic_load(&self->map_epoch) > (client->map != NULL ? client->map->epoch : 0))
        take_map(self, client);
}
