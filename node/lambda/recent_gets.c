#include "node/lambda/recent_gets.h"

#include <string.h>
#include <sys/param.h>

#include "core/versions/purge_count.h"
#include "node/lambda/lambda_env.h"

#define FRESH_NS        (100 * NS_PER_MS)
#define VALUE_BYTES_MAX (1U << 20)

static void drop(struct recent_gets *self, struct recent_get *place)
{
    if (place->object.owner == nullptr)
        return;
    lambda_env__release(nullptr, place->object.owner);
    *place = (struct recent_get){};
    atomic_fetch_sub(&self->count, 1);
}

void recent_gets_init(struct recent_gets *self)
{
    *self = (struct recent_gets){};
    pthread_mutex_init(&self->lock, nullptr);
}

void recent_gets_deinit(struct recent_gets *self)
{
    for (size_t i = 0; i < RECENT_GETS; i++)
        drop(self, &self->each[i]);
    pthread_mutex_destroy(&self->lock);
}

static bool is_fresh(const struct recent_get *place, uint64_t now_ns)
{
    return place->object.owner != nullptr && now_ns < place->read_ns + FRESH_NS;
}

static uint64_t stamp_of(const struct recent_gets *self)
{
    return floors_purge_count() + atomic_load(&self->depositions);
}

/* The key's place, or else a free one, or else NULL. */
static struct recent_get *place_of(struct recent_gets *self, struct slice key)
{
    struct recent_get *unused = nullptr;
    for (struct recent_get *place = self->each; place < self->each + RECENT_GETS; place++) {
        if (place->object.owner == nullptr)
            unused = place;
        else if (place->object.key_size == key.size && memcmp(place->object.key, key.data, key.size) == 0)
            return place;
    }
    return unused;
}

bool recent_gets_find(struct recent_gets *self, struct slice key, uint64_t first, uint64_t last, uint64_t now_ns,
                      struct lambda_object *out)
{
    pthread_mutex_lock(&self->lock);
    const struct recent_get *place = place_of(self, key);
    const bool found = place != nullptr && is_fresh(place, now_ns) && !place->ended && place->stamp == stamp_of(self) &&
                       place->object.time <= first && last <= place->span.until &&
                       lambda_env__dup(&place->object, out) == SLUICE_OK;
    pthread_mutex_unlock(&self->lock);
    return found;
}

void recent_gets_add(struct recent_gets *self, const struct lambda_object *object, uint64_t at, uint64_t began_ns)
{
    if (object->deleted || object->value_size > VALUE_BYTES_MAX)
        return;
    pthread_mutex_lock(&self->lock);
    struct recent_get *place = place_of(self, (struct slice){object->key, object->key_size});
    if (place != nullptr && place->object.owner != nullptr && place->object.time == object->time &&
        place->object.version == object->version && place->object.shard == object->shard) {
        place->wanted = MAX(place->wanted, at);
    } else if (place != nullptr && place->object.time < object->time) {
        drop(self, place);
        if (lambda_env__dup(object, &place->object) == SLUICE_OK) {
            place->read_ns = began_ns;
            atomic_fetch_add(&self->count, 1);
        }
    }
    pthread_mutex_unlock(&self->lock);
}

static void extend(struct recent_get *place, const struct node *node, uint64_t time, uint64_t stamp)
{
    const struct lambda_object *object = &place->object;
    if (place->span.shard == 0 || place->stamp != stamp)
        place->span = (struct resource_span){.shard = object->shard};
    place->stamp = stamp;
    if (place->span.until < time)
        lambda_resources__extend(node, (struct slice){object->key, object->key_size}, time, &place->span);
    place->ended = place->span.version != object->version || place->span.time != object->time;
}

void recent_gets_follow(struct recent_gets *self, const struct node *node, uint64_t time)
{
    if (atomic_load(&self->count) == 0 || pthread_mutex_trylock(&self->lock) != 0)
        return;
    const uint64_t now_ns = clock_monotonic_ns();
    for (struct recent_get *place = self->each; place < self->each + RECENT_GETS; place++) {
        if (!is_fresh(place, now_ns))
            drop(self, place);
        else if (place->wanted != 0 && !place->ended)
            extend(place, node, MAX(place->wanted, time), stamp_of(self));
    }
    pthread_mutex_unlock(&self->lock);
}

void recent_gets_deposed(struct recent_gets *self)
{
    atomic_fetch_add(&self->depositions, 1);
}
