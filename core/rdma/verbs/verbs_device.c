/* RDMA devices as one fabric has them open: protection domain, completion queues, registered memory. Each fabric opens
 * its own, so that no two threads share anything, and a process that ends takes its queue pairs with it. */
#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/rdma/verbs/verbs__queue.h"

#define QUEUES_FIRST   16u /* queue pairs of the first completion queue; each further one has twice as many */
#define LINKS_PER_PEER 3u  /* between two nodes: the link, and a lane in each direction */
#define CQ_ENTRIES_PER (VERBS__SENDS + VERBS__RECEIVES)

#define RAISE_LIMIT                                                                                                    \
    "raise it (ulimit -l unlimited; LimitMEMLOCK=infinity in a systemd unit; docker run --ulimit memlock=-1)"

static atomic_size_t registered; /* bytes, in the whole process */

/* --- memory --- */

static size_t link_bytes(size_t own_ring, size_t peer_ring)
{
    return sizeof(struct verbs__page) + 2 * RING__CONTROL_BYTES + own_ring + peer_ring;
}

static bool may_lock_all(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct data[2] = {0};
    return syscall(SYS_capget, &header, data) == 0 && (data[0].effective & 1u << CAP_IPC_LOCK);
}

static uint64_t memory_limit(void)
{
    struct rlimit limit;
    if (may_lock_all() || getrlimit(RLIMIT_MEMLOCK, &limit) != 0 || limit.rlim_cur == RLIM_INFINITY)
        return UINT64_MAX;
    return limit.rlim_cur;
}

void verbs__memory_text(size_t bytes, char *out, size_t out_size)
{
    uint64_t limit = memory_limit();
    if (limit == UINT64_MAX)
        (void)snprintf(out, out_size, "the RDMA device cannot register another %zu KiB of memory: %s", bytes >> 10,
                       strerror(errno));
    else
        (void)snprintf(out, out_size,
                       "this link pins %zu KiB, %zu KiB are pinned already, and the limit of locked memory is %lu "
                       "KiB: " RAISE_LIMIT,
                       bytes >> 10, atomic_load(&registered) >> 10, limit >> 10);
}

struct ibv_mr *verbs__register(struct verbs__device *device, void *memory, size_t bytes, bool remote)
{
    struct ibv_mr *mr =
        ibv_reg_mr(device->pd, memory, bytes, IBV_ACCESS_LOCAL_WRITE | (remote ? IBV_ACCESS_REMOTE_WRITE : 0));
    if (mr)
        atomic_fetch_add(&registered, bytes);
    return mr;
}

void verbs__destroyed(int error, const char *what)
{
    /* EIO: the kernel has taken the device away, and with it all of its objects. */
    if (error && error != EIO)
        PANIC("%s of an RDMA device cannot be released: %s", what, strerror(error));
}

void verbs__unregister(struct ibv_mr **mr)
{
    if (!*mr)
        return;
    size_t bytes = (*mr)->length;
    /* Whoever went on after a failure would let the peer write memory that is about to have other uses. */
    verbs__destroyed(ibv_dereg_mr(*mr), "a memory region");
    atomic_fetch_sub(&registered, bytes);
    *mr = NULL;
}

/* --- opening --- */

/* What the links that are expected will pin. A node has a link to each other node and a lane in each direction (the
 * direct path of volatile pools), a link as a client to each node (its lambdas write), and one from each of those. */
static size_t bytes_expected(const struct fabric *self)
{
    const struct fabric_options *options = &self->options;
    size_t between = fabric__ring_bytes(self, FABRIC_ROLE_NODE), client = fabric__ring_bytes(self, FABRIC_ROLE_CLIENT);
    size_t count = options->nodes_expected;
    if (count == 0)
        return link_bytes(between, between);
    if (options->identity.role != FABRIC_ROLE_NODE)
        return count * link_bytes(client, client);
    return (count - 1) * LINKS_PER_PEER * link_bytes(between, between) + 2 * count * link_bytes(client, client);
}

static enum sluice_status check_memory(const struct fabric *self, char *error, size_t error_size)
{
    size_t bytes = bytes_expected(self) + atomic_load(&registered);
    uint64_t limit = memory_limit();
    if (bytes <= limit)
        return SLUICE_OK;
    char links[64] = "";
    if (self->options.identity.role == FABRIC_ROLE_NODE && self->options.nodes_expected > 1)
        (void)snprintf(links, sizeof(links), " for links and the direct path among %u nodes",
                       self->options.nodes_expected);
    (void)snprintf(error, error_size, "verbs needs %zu KiB of locked memory%s, but the limit is %lu KiB: " RAISE_LIMIT,
                   bytes >> 10, links, limit >> 10);
    return SLUICE_IO;
}

/* RoCE has InfiniBand's transport. EFA reports an unspecified one, as some other vendors' devices do. */
bool verbs__supported(struct ibv_device *device, char *error, size_t error_size)
{
    if (device->transport_type == IBV_TRANSPORT_IB)
        return true;
    (void)snprintf(error, error_size, "RDMA device %.32s %s; verbs needs RoCE or InfiniBand, so use a tcp: address",
                   ibv_get_device_name(device),
                   device->transport_type == IBV_TRANSPORT_IWARP
                       ? "is iWARP, which is not supported"
                       : "has a vendor's own transport, such as EFA or usNIC, which is not supported");
    return false;
}

/* One usable device is enough here. Each listener and connection checks the device that its address leads to. */
static bool find_device(char *error, size_t error_size)
{
    int count = 0;
    struct ibv_device **devices = ibv_get_device_list(&count);
    if (!devices || count == 0)
        (void)snprintf(error, error_size,
                       "there is no RDMA device here (%s): see `rdma link`, load its driver and ib_uverbs, rdma_ucm; "
                       "in a container pass in /dev/infiniband; or use a tcp: address",
                       devices ? "none is registered" : strerror(errno));
    bool found = false;
    char why[FABRIC__TEXT_BYTES];
    for (int i = 0; devices && i < count && !found; i++)
        found = verbs__supported(devices[i], why, sizeof(why));
    if (devices && count > 0 && !found)
        (void)snprintf(error, error_size, "%s", why);
    if (devices)
        ibv_free_device_list(devices);
    return found;
}

enum sluice_status fabric_check_verbs(const struct fabric *self, char *error, size_t error_size)
{
    return find_device(error, error_size) ? check_memory(self, error, error_size) : SLUICE_IO;
}

enum sluice_status verbs__open(struct fabric *self, char *error, size_t error_size)
{
    if (self->verbs)
        return SLUICE_OK;
    enum sluice_status status = fabric_check_verbs(self, error, error_size);
    if (status != SLUICE_OK)
        return status;
    struct verbs *verbs = calloc(1, sizeof(*verbs));
    if (!verbs) {
        (void)snprintf(error, error_size, "out of memory");
        return SLUICE_MEMORY;
    }
    verbs->fabric = self;
    if (self->options.tls)
        LOG_WARN("fabric", "TLS covers only tcp addresses: links over verbs are not encrypted");
    fabric__list_init(&verbs->queues);
    fabric__list_init(&verbs->closing);
    self->verbs = verbs;
    return SLUICE_OK;
}

static void set_nonblocking(int fd)
{
    int flags = fcntl(fd, F_GETFL);
    if (flags < 0 || fcntl(fd, F_SETFL, flags | O_NONBLOCK) != 0)
        PANIC("cannot make a descriptor non-blocking: %s", strerror(errno));
}

static void device_close(struct verbs__device *device)
{
    while (device->cqs) {
        struct verbs__cq *cq = device->cqs;
        device->cqs = cq->next;
        verbs__destroyed(ibv_destroy_cq(cq->cq), "a completion queue");
        free(cq);
    }
    fabric__epoll_remove(device->verbs->fabric, device->context->async_fd);
    if (device->channel) {
        fabric__epoll_remove(device->verbs->fabric, device->channel->fd);
        (void)ibv_destroy_comp_channel(device->channel);
    }
    if (device->pd)
        (void)ibv_dealloc_pd(device->pd);
    (void)ibv_close_device(device->context);
    free(device);
}

static struct ibv_context *open_named(const char *name)
{
    struct ibv_context *context = NULL;
    struct ibv_device **devices = ibv_get_device_list(NULL);
    for (int i = 0; devices && devices[i] && !context; i++) {
        if (strcmp(ibv_get_device_name(devices[i]), name) == 0)
            context = ibv_open_device(devices[i]);
    }
    if (devices)
        ibv_free_device_list(devices);
    return context;
}

struct verbs__device *verbs__device(struct verbs *self, struct ibv_context *context)
{
    const char *name = ibv_get_device_name(context->device);
    for (struct verbs__device *device = self->devices; device; device = device->next) {
        if (!device->failed && strcmp(ibv_get_device_name(device->context->device), name) == 0)
            return device;
    }
    struct verbs__device *device = calloc(1, sizeof(*device));
    if (!device)
        return NULL;
    device->verbs = self;
    device->context = open_named(name);
    if (!device->context) {
        free(device);
        return NULL;
    }
    device->pd = ibv_alloc_pd(device->context);
    device->channel = ibv_create_comp_channel(device->context);
    if (!device->pd || !device->channel)
        goto fail;
    set_nonblocking(device->channel->fd);
    set_nonblocking(device->context->async_fd);
    /* A completion wakes who sleeps, and is found by polling. */
    device->source = (struct fabric__source){SOURCE_BELL, self->fabric};
    device->async_source = (struct fabric__source){SOURCE_DEVICE, device};
    if (fabric__epoll_add(self->fabric, device->channel->fd, EPOLLIN | EPOLLET, &device->source) != SLUICE_OK ||
        fabric__epoll_add(self->fabric, device->context->async_fd, EPOLLIN | EPOLLET, &device->async_source) !=
            SLUICE_OK)
        goto fail;
    device->next = self->devices;
    self->devices = device;
    return device;

fail:
    device_close(device);
    return NULL;
}

struct verbs__cq *verbs__cq_take(struct verbs__device *device)
{
    uint32_t queues_max = QUEUES_FIRST;
    for (struct verbs__cq *cq = device->cqs; cq; cq = cq->next) {
        if (!cq->failed && cq->queues < cq->queues_max) {
            cq->queues++;
            return cq;
        }
        if (cq->queues_max >= queues_max)
            queues_max = 2 * cq->queues_max;
    }
    struct ibv_device_attr attributes;
    if (ibv_query_device(device->context, &attributes) != 0)
        return NULL;
    uint32_t most = (uint32_t)attributes.max_cqe / CQ_ENTRIES_PER;
    if (queues_max > most)
        queues_max = most;
    struct verbs__cq *cq = queues_max > 0 ? calloc(1, sizeof(*cq)) : NULL;
    if (!cq)
        return NULL;
    *cq = (struct verbs__cq){.device = device, .queues = 1, .queues_max = queues_max};
    cq->cq = ibv_create_cq(device->context, (int)(queues_max * CQ_ENTRIES_PER), cq, device->channel, 0);
    if (!cq->cq) {
        free(cq);
        return NULL;
    }
    cq->next = device->cqs;
    device->cqs = cq;
    return cq;
}

/* A device that has failed, once nobody has anything of it any more. */
static void device_leave(struct verbs__device *device)
{
    for (const struct verbs__cq *cq = device->cqs; cq; cq = cq->next) {
        if (cq->queues > 0)
            return;
    }
    struct verbs__device **at = &device->verbs->devices;
    while (*at != device)
        at = &(*at)->next;
    *at = device->next;
    device_close(device);
}

void verbs__cq_give(struct verbs__cq *self)
{
    struct verbs__device *device = self->device;
    self->queues--;
    if (device->failed) {
        device_leave(device);
    } else if (self->failed && self->queues == 0) {
        struct verbs__cq **at = &device->cqs;
        while (*at != self)
            at = &(*at)->next;
        *at = self->next;
        verbs__destroyed(ibv_destroy_cq(self->cq), "a completion queue");
        free(self);
    }
}

void verbs__shut(struct fabric *self)
{
    struct verbs *verbs = self->verbs;
    if (!verbs)
        return;
    while (verbs->devices) {
        struct verbs__device *device = verbs->devices;
        verbs->devices = device->next;
        device_close(device);
    }
    free(verbs->table);
    free(verbs);
    self->verbs = NULL;
}

/* --- completions --- */

static void take(struct verbs *self, const struct ibv_wc *wc)
{
    uint32_t index = (uint32_t)(wc->wr_id >> 32);
    struct verbs__queue *queue = index < self->table_count ? self->table[index] : NULL;
    ASSERT(queue); /* a queue pair is forgotten only once none of its completions can come any more */
    verbs__queue_take(queue, wc);
}

static void take_stash(struct verbs *self)
{
    for (int i = 0; i < self->stashed; i++)
        take(self, &self->stash[i]);
    self->stashed = 0;
}

/* Fills the stash. What has failed is not asked: its links end by that. */
static bool look(struct verbs *self)
{
    for (const struct verbs__device *device = self->devices; device && self->stashed == 0; device = device->next) {
        for (const struct verbs__cq *cq = device->cqs; cq && self->stashed == 0; cq = cq->next) {
            int got = cq->queues > 0 && !cq->failed ? ibv_poll_cq(cq->cq, VERBS__STASH, self->stash) : 0;
            self->stashed = got > 0 ? got : 0;
        }
    }
    return self->stashed > 0;
}

void verbs__drain(struct verbs *self)
{
    take_stash(self);
    while (look(self))
        take_stash(self);
}

/* What the channel has told is acknowledged, without which no completion queue can be destroyed. */
static void take_events(struct verbs *self)
{
    struct ibv_cq *cq;
    void *context;
    for (struct verbs__device *device = self->devices; device; device = device->next) {
        while (ibv_get_cq_event(device->channel, &cq, &context) == 0)
            ibv_ack_cq_events(cq, 1);
    }
}

void fabric__verbs_scan(struct fabric *self)
{
    struct verbs *verbs = self->verbs;
    if (verbs->armed) {
        verbs->armed = false;
        take_events(verbs);
    }
    verbs__drain(verbs);
    if (!fabric__list_empty(&verbs->closing))
        verbs__queue_reap(verbs);
}

bool fabric__verbs_work(struct fabric *self)
{
    return self->verbs->stashed > 0 || look(self->verbs);
}

void fabric__verbs_arm(struct fabric *self)
{
    self->verbs->armed = true;
    for (const struct verbs__device *device = self->verbs->devices; device; device = device->next) {
        for (const struct verbs__cq *cq = device->cqs; cq; cq = cq->next) {
            if (cq->queues > 0 && !cq->failed)
                (void)ibv_req_notify_cq(cq->cq, 0);
        }
    }
}

/* --- what happens to a device --- */

static void fail_queue(struct verbs__queue *queue, enum ibv_wc_status why)
{
    if (!queue->failed)
        verbs__fail(queue, why);
}

/* All queue pairs of a completion queue; those that are closing too: no completion tells them that they are done. */
static void fail_cq(struct verbs *self, struct verbs__cq *cq)
{
    struct fabric__node *const lists[] = {&self->queues, &self->closing};
    cq->failed = true;
    for (size_t i = 0; i < 2; i++) {
        for (struct fabric__node *node = lists[i]->next; node != lists[i]; node = node->next) {
            struct verbs__queue *queue = (struct verbs__queue *)(void *)node; /* `all` is the first member */
            if (queue->cq == cq)
                fail_queue(queue, IBV_WC_FATAL_ERR);
        }
    }
}

static void fail_device(struct verbs__device *device)
{
    device->failed = true;
    for (struct verbs__cq *cq = device->cqs; cq; cq = cq->next)
        fail_cq(device->verbs, cq);
}

static void queue_event(struct verbs__device *device, const struct ibv_async_event *event)
{
    struct verbs__queue *queue = event->element.qp->qp_context;
    for (struct fabric__node *node = device->verbs->queues.next; node != &device->verbs->queues; node = node->next) {
        if (node == &queue->all)
            fail_queue(queue, event->event_type == IBV_EVENT_QP_FATAL ? IBV_WC_FATAL_ERR : IBV_WC_LOC_ACCESS_ERR);
    }
}

void fabric__verbs_event(void *owner)
{
    struct verbs__device *device = owner;
    struct verbs *verbs = device->verbs;
    const char *name = ibv_get_device_name(device->context->device);
    struct ibv_async_event event;
    while (ibv_get_async_event(device->context, &event) == 0) {
        switch (event.event_type) {
        case IBV_EVENT_PORT_ERR:
            fabric__complain(verbs->fabric, "port %d of RDMA device %s is down: its links will close one by one",
                             event.element.port_num, name);
            break;
        case IBV_EVENT_PORT_ACTIVE:
            LOG_INFO("fabric", "port %d of RDMA device %s is up", event.element.port_num, name);
            break;
        case IBV_EVENT_DEVICE_FATAL:
            fabric__complain(verbs->fabric, "RDMA device %s has failed: closing its links", name);
            fail_device(device);
            break;
        case IBV_EVENT_CQ_ERR:
            fabric__complain(verbs->fabric, "a completion queue of RDMA device %s has failed: closing its links", name);
            fail_cq(verbs, event.element.cq->cq_context);
            break;
        case IBV_EVENT_QP_FATAL:
        case IBV_EVENT_QP_REQ_ERR:
        case IBV_EVENT_QP_ACCESS_ERR:
            queue_event(device, &event);
            break;
        default: /* nothing that a link would not learn by itself */
            break;
        }
        ibv_ack_async_event(&event);
    }
    if (device->failed)
        device_leave(device);
}
