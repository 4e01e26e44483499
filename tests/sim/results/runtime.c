/* Calls node/lambda as node.c does. Lambdas run in the node's process, and every uploaded file stands for stages.c. */
#include "tests/sim/results/runtime.h"

#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "core/base/memory/shared.h"
#include "core/base/system/thread.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/workers/workers__.h"
#include "node/lambda/lambda_env.h"
#include "tests/sim/platform/threads.h"

constexpr uint64_t LOOK_NS = 500 * NS_PER_MS;
constexpr uint32_t TASKS_MAX = 1024;

struct runtime {
    struct sim_process process;
    struct node node;
    bool owes_round;
};

static const char *root;
static struct runtime *runtimes[SIM_NODES_MAX + 1];

/* What runs in a scope belongs to the process, and reads its wall clock. */
struct scope {
    struct sim_process *process;
    struct sim_user *user;
};

static struct scope scope_enter(struct runtime *self)
{
    const struct scope outer = {sim_process, sim.user};
    self->process.user.skew_ns = self->process.node->skew_ns;
    sim_process = &self->process;
    sim.user = &self->process.user;
    return outer;
}

static void scope_leave(const struct scope *outer)
{
    sim_process = outer->process;
    sim.user = outer->user;
}

#define WITHIN(self) [[gnu::cleanup(scope_leave)]] const struct scope outer = scope_enter(self)

void sim_runtime_enable(const char *directory)
{
    root = directory;
    sim_threads_enable();
}

void sim_runtime_create(struct sim_node *node)
{
    if (root == nullptr)
        return;
    struct runtime *self = runtimes[node->id] = calloc(1, sizeof(*self));
    char *path = nullptr;
    ASSERT(self != nullptr && asprintf(&path, "%s/%u", root, node->id) > 0);
    (void)mkdir(path, 0700);
    self->process.node = node;
    self->node.options = (struct node_options){.id = (uint16_t)node->id,
                                               .data_path = path,
                                               .allow_inprocess = true,
                                               .lambda_workers = 1 + (uint32_t)(sim.seed % 4)};
    self->node.fabric = (struct fabric *)(void *)node;
    self->node.host = node->host;
    self->node.started_ns = clock_monotonic_ns();
    for (uint32_t id = 1; id <= sim.node_count; id++)
        self->node.members[self->node.member_count++].id = (uint16_t)id;
    ASSERT(queue_create(TASKS_MAX, &self->node.tasks) == SLUICE_OK);
    ASSERT(lambdas__create(&self->node, nullptr, 0) == SLUICE_OK);
}

/* False: the event's process has ended or is paused, and the event is no longer the caller's. */
static bool reaches(struct sim_event *event)
{
    const struct runtime *self = event->arg;
    if (runtimes[self->process.node->id] == self)
        return !sim_node_hold(self->process.node, event);
    sim_free_event(event);
    return false;
}

static void hear_peers(struct runtime *self)
{
    const uint16_t own = self->node.options.id;
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct node__member *member = &self->node.members[id - 1];
        member->link = id != own && sim.nodes[id].up ? (struct fabric_link *)(void *)member : nullptr;
        if (!sim.cut[id][own] && sim.now >= sim.nodes[id].paused_until)
            member->heard_ns = clock_monotonic_ns();
    }
    spread__look(&self->node);
}

/* As ready__look. */
static void look(struct sim_event *event)
{
    struct runtime *self = event->arg;
    if (!reaches(event))
        return;
    sim_free_event(event);
    WITHIN(self);
    hear_peers(self);
    (void)lambdas__loading(&self->node, clock_monotonic_ns());
    if (participant_unready(self->node.participant, true) == nullptr)
        lambdas__ready(&self->node);
    sim_after(LOOK_NS, look, self);
}

void sim_runtime_start(struct sim_node *node)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    self->node.participant = node->participant;
    if (lambdas__start(&self->node) != SLUICE_OK)
        sim_fail("node %u cannot host lambdas", node->id);
    sim_after(0, look, self);
}

void sim_runtime_kill(struct sim_node *node)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    runtimes[node->id] = nullptr;
    sim_threads_kill(&self->process);
    sim_links_of_user(&self->process.user);
}

void sim_runtime_round(struct sim_node *node)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    self->node.round_ns = clock_monotonic_ns();
    for (struct node__task *task; (task = queue_pop(self->node.tasks)) != nullptr; free(task))
        task->run(&self->node, task->arg);
    lambdas__round(&self->node);
    lambdas__call(&self->node);
    if (self->node.failed)
        sim_fail("node %u cannot go on: %s", node->id, self->node.error);
}

void sim_runtime_map_changed(struct sim_node *node)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    lambdas__map_changed(&self->node);
}

void sim_runtime_role(struct sim_node *node, uint32_t group, uint64_t epoch, bool leading)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    lambdas__role(&self->node, group, epoch, leading);
}

void sim_runtime_left(void *arg, uint32_t group, uint64_t epoch)
{
    struct runtime *self = runtimes[((const struct sim_node *)arg)->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    lambdas__left(&self->node, group, epoch);
}

void sim_runtime_link_down(struct sim_node *node, struct fabric_link *link)
{
    struct runtime *self = runtimes[node->id];
    if (self == nullptr)
        return;
    WITHIN(self);
    lambdas__link_down(&self->node, link);
}

bool sim_runtime_request(struct sim_node *node, struct fabric_link *link, const struct wire_header *header,
                         const void *body)
{
    struct runtime *self = runtimes[node->id];
    const uint32_t type = header->type;
    if (self == nullptr || (type != WIRE_LAMBDA_CHECK && type != WIRE_LAMBDA_STATUS && type != WIRE_LAMBDA_RUN))
        return false;
    WITHIN(self);
    lambdas__request(&self->node, link, header, body);
    return true;
}

const struct map *sim_runtime_map(void *arg)
{
    const struct sim_node *node = arg;
    return root != nullptr && node->participant != nullptr ? participant_map(node->participant) : nullptr;
}

/* ---- What the linker puts in place of the real functions ---- */

static void round_comes(struct sim_event *event)
{
    struct runtime *self = event->arg;
    if (!reaches(event))
        return;
    sim_free_event(event);
    self->owes_round = false;
    sim_node_round(self->process.node);
}

/* Rings the doorbell of a reactor, or of an inner client. */
typeof(queue_push) __real_queue_push, __wrap_queue_push;
bool __wrap_queue_push(struct queue *queue, void *item)
{
    struct runtime *owner = nullptr;
    for (uint32_t id = 1; root != nullptr && id <= sim.node_count; id++)
        if (runtimes[id] != nullptr && runtimes[id]->node.tasks == queue)
            owner = runtimes[id];
    if (owner != nullptr && !owner->owes_round) {
        owner->owes_round = true;
        sim_after(1 + random_below(&sim.random, 100 * NS_PER_US), round_comes, owner);
    }
    sim_threads_ring_file(queue_fd(queue));
    return __real_queue_push(queue, item);
}

const char *fabric_listen_address(const struct fabric *self, unsigned index)
{
    return index == 0 ? sim_address(((const struct sim_node *)(const void *)self)->id) : nullptr;
}

enum sluice_status fabric_listen(struct fabric *, const char *, char *, size_t)
{
    return SLUICE_UNAVAILABLE;
}

typeof(dlopen) __real_dlopen, __wrap_dlopen;
void *__wrap_dlopen(const char *path, int flags)
{
    return __real_dlopen(root != nullptr ? nullptr : path, flags);
}

/* The real one starts a process for this. */
typeof(lambda_host_check) __wrap_lambda_host_check;
enum sluice_status __wrap_lambda_host_check(struct lambda_host *, struct buf *, const char *config, size_t config_size,
                                            const struct signature_claim *, enum lambda_trust,
                                            const struct lambda_options *, lambda_checked done, void *arg)
{
    static struct lambda__library library;
    char error[LAMBDA__ERROR_BYTES], *text = strndup(config, config_size);
    if (lambda__library_open(&library, "/proc/self/exe", error, sizeof(error)) != SLUICE_OK ||
        lambda__library_initialize(&library, text, error, sizeof(error)) != SLUICE_OK)
        sim_fail("a stage does not load: %s", error);
    free(text);
    json_auto_t *result = json_pack("{s:[]}", "watches");
    for (size_t i = 0; i < library.watch_count; i++)
        json_array_append_new(
            json_object_get(result, "watches"),
            json_pack("{s:i, s:s}", "kind", library.watches[i].kind, "pattern", library.watches[i].text));
    lambda__library_close(&library);
    text = json_dumps(result, JSON_COMPACT);
    done(arg, SLUICE_OK, text);
    free(text);
    return SLUICE_OK;
}

/* In some runs, the cluster map learns nothing about lambdas while the faults last. */
typeof(lambda__outputs_record) __real_lambda__outputs_record, __wrap_lambda__outputs_record;
uint64_t __wrap_lambda__outputs_record(struct lambda__slot *slot)
{
    return sim.seed % 3 == 0 && !sim.healing ? clock_monotonic_ns() + LOOK_NS : __real_lambda__outputs_record(slot);
}

/* A node's start would wait for it, and no value here has chunks. */
typeof(lambda_large__collect) __wrap_lambda_large__collect;
enum sluice_status __wrap_lambda_large__collect(struct node__lambdas *)
{
    return SLUICE_OK;
}

/* These would change the whole simulator: its signal handlers, its priority and its allocator. */
typeof(lambda__crash_watch) __wrap_lambda__crash_watch;
void __wrap_lambda__crash_watch(struct lambda_host *) {}

typeof(thread_runs_user_code) __wrap_thread_runs_user_code;
void __wrap_thread_runs_user_code() {}

typeof(shared_enable) __wrap_shared_enable;
void __wrap_shared_enable(bool) {}
