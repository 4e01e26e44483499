#include "node/lambda/recent_gets.h"

#include <string.h>
#include <sys/param.h>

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
    const bool found = place != nullptr && is_fresh(place, now_ns) && place->object.time <= first &&
                       last <= place->until && lambda_env__dup(&place->object, out) == SLUICE_OK;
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

/* False: the object is not its key's last version, or only a request can tell. */
static bool extend(struct recent_get *place, const struct node *node, uint64_t time)
{
    const struct lambda_object *object = &place->object;
    const struct slice key = {object->key, object->key_size};
    struct host_closed closed;
    struct version latest;
    if (!participant_owns(node->participant, object->shard, key.data, key.size) ||
        !host_close_time(node->host, object->shard, key, time, &closed))
        return false;
    if (closed.applied_time != place->checked) {
        if (versions_latest(host_group_versions(node->host, object->shard), key, false, &latest) != SLUICE_OK)
            return false;
        const bool is_same = latest.version == object->version && latest.time == object->time;
        version_release(&latest);
        if (!is_same)
            return false;
        place->checked = closed.applied_time;
    }
    place->until = closed.closed_time;
    return true;
}

void recent_gets_follow(struct recent_gets *self, const struct node *node, uint64_t time)
{
    if (atomic_load(&self->count) == 0 || pthread_mutex_trylock(&self->lock) != 0)
        return;
    const uint64_t now_ns = clock_monotonic_ns();
    for (struct recent_get *place = self->each; place < self->each + RECENT_GETS; place++) {
        const uint64_t wanted = MAX(place->wanted, time);
        if (!is_fresh(place, now_ns)) {
            drop(self, place);
        } else if (place->wanted != 0 && !place->ended && place->until < wanted && !extend(place, node, wanted)) {
            place->ended = true;
            place->until = 0;
        }
    }
    pthread_mutex_unlock(&self->lock);
}
