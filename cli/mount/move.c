#include "cli/mount/move.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"

#define WORKERS 8

static struct move *add(struct moves *self, const char *from_key, char *to_key, struct remote_object *from)
{
    if (self->count == self->capacity) {
        self->capacity = self->capacity != 0 ? 2 * self->capacity : 1;
        self->items = cli_must(reallocarray(self->items, self->capacity, sizeof(self->items[0])));
    }
    struct move *move = &self->items[self->count++];
    *move = (struct move){.from_key = cli_must(strdup(from_key)), .to_key = to_key};
    remote_object_take(&move->from, from);
    return move;
}

static int compare_key(const void *key, const void *move)
{
    return strcmp(key, ((const struct move *)move)->from_key);
}

struct move *moves_find(const struct moves *self, const char *from_key)
{
    return self->count > 0 ? bsearch(from_key, self->items, self->count, sizeof(self->items[0]), compare_key) : NULL;
}

void moves_free(struct moves *self)
{
    for (struct move *move = self->items; move != self->items + self->count && self->count > 0; move++) {
        free(move->from_key);
        free(move->to_key);
        remote_object_free(&move->from);
        remote_object_free(&move->to);
    }
    free(self->items);
    *self = (struct moves){0};
}

/* --- Steps --- */

static int copy(struct move *move)
{
    const struct layout_attributes attributes = layout_attributes_of(&move->from);
    struct remote_object facts = remote_object_dup(&move->from);
    struct remote_write write = {.key = move->to_key, .facts = &facts, .if_absent = true};
    (void)layout_store_attributes(&facts, &attributes, facts.size); /* a rename keeps the mtime */
    retype(&facts, move->from_key, move->to_key);
    int error = remote_copy(&fs.remote, &write, move->from_key, &move->from, &move->to);
    move->created = error == 0;
    write.if_absent = false;
    if (error == ECANCELED)
        error = move->replaces ? remote_copy(&fs.remote, &write, move->from_key, &move->from, &move->to) : EEXIST;
    remote_object_free(&facts);
    if (error == 0 && move->to.version == 0) /* a trigger pool has not kept it; mv then copies */
        return EXDEV;
    return error;
}

static int undo(struct move *move)
{
    return move->created && move->to.version != 0 ? remote_delete(&fs.remote, move->to_key, &move->to) : 0;
}

/* A source that another client has written or deleted since is no longer this rename's. */
static int delete_source(struct move *move)
{
    int error = remote_delete(&fs.remote, move->from_key, &move->from);
    return error == ECANCELED || error == ENOENT ? 0 : error;
}

static int undo_if_unchanged(struct move *move)
{
    int error = undo(move);
    return error == ECANCELED || error == ENOENT ? 0 : error;
}

struct crew {
    struct moves *moves;
    int (*step)(struct move *move);
    atomic_size_t next;
    atomic_int error;
};

static void *work(void *arg)
{
    struct crew *crew = arg;
    for (size_t i; crew->error == 0 && (i = crew->next++) < crew->moves->count;) {
        int none = 0, error = crew->step(&crew->moves->items[i]);
        (void)atomic_compare_exchange_strong(&crew->error, &none, error);
    }
    return NULL;
}

/* Stops at the first error. */
static int for_all(struct moves *moves, int (*step)(struct move *move))
{
    struct crew crew = {.moves = moves, .step = step};
    pthread_t threads[WORKERS];
    size_t count = 0;
    while (count < WORKERS && count < moves->count / 4 && pthread_create(&threads[count], NULL, work, &crew) == 0)
        count++;
    work(&crew);
    while (count > 0)
        pthread_join(threads[--count], NULL);
    return crew.error;
}

/* --- Files and folders --- */

/* Clients that rename one source to claim it must not both succeed, so the loser takes its copy back. */
static int settle_conflict(struct move *move)
{
    struct remote_object latest;
    int error = remote_stat(&fs.remote, move->from_key, 0, 0, &latest);
    remote_object_free(&latest);
    if (error == ENOENT && move->created && undo(move) == 0)
        return ENOENT;
    return error == ENOENT ? 0 : error;
}

int move_file(struct moves *self, const char *from_key, const char *to_key, bool replaces)
{
    struct remote_object from;
    int error = remote_stat(&fs.remote, from_key, 0, 0, &from);
    if (error != 0)
        return error;
    struct move *move = add(self, from_key, cli_must(strdup(to_key)), &from);
    move->replaces = replaces;
    error = copy(move);
    if (error != 0)
        return error;
    error = remote_delete(&fs.remote, from_key, &move->from);
    if (error == EACCES)
        (void)undo(move);
    return error == ECANCELED || error == ENOENT ? settle_conflict(move) : error;
}

struct plan {
    struct moves *moves;
    size_t skipped;
    const char *to_key;
};

static int on_listed(void *arg, const char *key, struct remote_object *object)
{
    const struct plan *plan = arg;
    struct move *move = add(plan->moves, key, path_join(plan->to_key, key + plan->skipped), object);
    return strlen(move->to_key) > KEY_BYTES_MAX ? ENAMETOOLONG : 0;
}

int move_folder(struct moves *self, const char *from_key, const char *to_key)
{
    struct remote_object own;
    char *prefix = path_join(from_key, "");
    struct plan plan = {.moves = self, .skipped = strlen(prefix), .to_key = to_key};
    int error = remote_stat(&fs.remote, from_key, 0, 0, &own);
    if (error == 0)
        add(self, from_key, cli_must(strdup(to_key)), &own)->replaces = true;
    if (error == 0 || error == ENOENT)
        error = strlen(prefix) < KEY_BYTES_MAX
                    ? remote_list(&fs.remote, &(struct remote_listing){.prefix = prefix}, on_listed, &plan)
                    : 0;
    free(prefix);
    if (error == 0 && (error = for_all(self, copy)) != 0)
        (void)for_all(self, undo_if_unchanged);
    error = error == EEXIST ? ENOTEMPTY : error;
    return error != 0 ? error : for_all(self, delete_source);
}

void retype(struct remote_object *facts, const char *from_key, const char *to_key)
{
    if (strcmp(facts->type, cli_content_type(from_key)) != 0)
        return;
    const char *type = cli_content_type(to_key);
    free(facts->type);
    facts->type = cli_must(strdup(type));
}
