/* Bulk messages between two fabrics of one process. A payload that is a shared value, or is joined to one, is passed by
 * reference.
 *
 * The sender lists the offer here for as long as it holds the payload. The receiver finds it by the offer's random
 * proof, so it follows no pointer that a peer has sent. */
#include <pthread.h>

#include "core/base/memory/shared.h"
#include "core/rdma/fabric__provider.h"

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct fabric__bulk_out *_Atomic listed;

void bulk__local_list(struct fabric__bulk_out *out)
{
    bool whole = out->prefix_size == 0 && out->payload_size == out->buf->size && shared_is_joined(out->buf);
    out->value = whole ? out->buf : shared_find(out->buf, out->payload, out->payload_size);
    if (out->value == NULL)
        return;
    pthread_mutex_lock(&lock);
    out->next_listed = listed;
    listed = out;
    pthread_mutex_unlock(&lock);
}

void bulk__local_unlist(struct fabric__bulk_out *out)
{
    if (out->value == NULL)
        return;
    pthread_mutex_lock(&lock);
    struct fabric__bulk_out *before = listed;
    if (before == out) {
        listed = out->next_listed;
    } else {
        while (before->next_listed != out)
            before = before->next_listed;
        before->next_listed = out->next_listed;
    }
    pthread_mutex_unlock(&lock);
}

struct buf *bulk__local_take(const struct fabric__bulk_in *in)
{
    struct buf *value = NULL;
    if (listed == NULL)
        return NULL;
    pthread_mutex_lock(&lock);
    for (const struct fabric__bulk_out *out = listed; out != NULL && value == NULL; out = out->next_listed)
        if (atomic_load(&out->proof) == in->proof && out->payload_size == in->payload_size)
            value = buf_ref(out->value);
    pthread_mutex_unlock(&lock);
    return value;
}
