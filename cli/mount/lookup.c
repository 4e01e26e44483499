/* From a name to its inode: what the store has, and what that means for the inode that the name had. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/mount/draft.h"
#include "cli/mount/file.h"
#include "cli/mount/pages.h"
#include "core/base/text.h"

#define TAIL_BYTES (256u << 10)

int lookup_key(const struct inode *folder, const char *name, char **out)
{
    const bool own = strcmp(name, LAYOUT_OWN_OBJECT) == 0;
    *out = NULL;
    if (strlen(name) > NAME_MAX)
        return ENAMETOOLONG;
    if (inode_is_top(folder) && (own || strcmp(name, LAYOUT_PAST) == 0))
        return EPERM;
    char *key = own ? cli_must(strdup(folder->entry.key)) : path_join(folder->entry.key, name);
    int error = strlen(key) > KEY_BYTES_MAX ? ENAMETOOLONG : text_key_error(key, strlen(key)) != NULL ? EINVAL : 0;
    if (error == 0)
        *out = key;
    else
        free(key);
    return error;
}

/* --- The store --- */

int lookup_has_children(const char *key, uint64_t at_ns, bool *out)
{
    *out = false;
    if (strlen(key) + 2 > KEY_BYTES_MAX)
        return 0;
    char *prefix = path_join(key, "");
    struct remote_listing listing = {.prefix = prefix, .at_ns = at_ns, .limit = 1};
    int error = remote_list(&fs.remote, &listing, NULL, NULL);
    *out = listing.count > 0;
    free(prefix);
    return error;
}

/* Sets the kind and the object of an entry that has its name and key. Without the lock. */
static int resolve(struct entry *entry)
{
    bool children = false;
    int error = remote_stat(&fs.remote, entry->key, entry->at_ns, 0, &entry->object);
    entry->kind = error == 0 ? layout_kind(&entry->object) : 0;
    if (error == ENOENT) {
        remote_object_free(&entry->object);
        error = 0;
    }
    if (strcmp(entry->name, LAYOUT_OWN_OBJECT) == 0)
        entry->kind = entry->kind == S_IFDIR ? 0 : entry->kind;
    else if (error == 0 && entry->kind != S_IFDIR)
        error = lookup_has_children(entry->key, entry->at_ns, &children);
    if (error == ESTALE && entry->at_ns != 0 && strcmp(entry->name, LAYOUT_OWN_OBJECT) != 0) {
        /* Some pool at or below the name has lost this time. The object, or other pools below, may still have it. */
        error = entry->kind != 0 ? 0 : past_has_children(entry->key, &children);
        error = error == 0 && entry->kind == 0 && !children ? ESTALE : error;
    }
    entry->kind = children ? S_IFDIR : entry->kind;
    return error;
}

struct alias {
    struct entry *entry;
    size_t skipped; /* the folder's part of a key */
    bool top;
};

static int on_candidate(void *arg, const char *key, struct remote_object *object)
{
    const struct alias *alias = arg;
    char name[NAME_MAX + 1];
    (void)object;
    layout_name(key + alias->skipped, strlen(key + alias->skipped), alias->top, name);
    if (strcmp(name, alias->entry->name) == 0) {
        free(alias->entry->key);
        alias->entry->key = cli_must(strdup(key));
    }
    return 0;
}

/* Replaces the entry's key if its name is the alias of a segment. Without the lock. */
static int resolve_alias(const struct entry *folder, bool top, struct entry *entry)
{
    const size_t stem = layout_alias_stem(entry->name);
    if (stem == 0)
        return 0;
    char *prefix = path_join(folder->key, entry->name);
    struct alias alias = {.entry = entry, .skipped = strlen(prefix) - strlen(entry->name), .top = top};
    prefix[alias.skipped + stem] = '\0';
    struct remote_listing listing = {.prefix = prefix, .grouped = true, .at_ns = folder->at_ns};
    int error =
        text_key_error(prefix, strlen(prefix)) == NULL ? remote_list(&fs.remote, &listing, on_candidate, &alias) : 0;
    free(prefix);
    return error;
}

static int find_entry(struct inode *folder, const char *name, struct entry *out)
{
    const enum view view = folder->entry.view;
    const bool top = inode_is_top(folder);
    *out = (struct entry){.name = cli_must(strdup(name)), .view = view, .at_ns = folder->entry.at_ns};
    if (folder == fs.root && view == VIEW_LIVE && strcmp(name, LAYOUT_PAST) == 0) {
        out->key = cli_must(strdup(folder->entry.key));
        out->kind = S_IFDIR;
        out->view = VIEW_PAST;
        return 0;
    }
    if (view == VIEW_PAST || view == VIEW_CUTS)
        return UNLOCKED(past_resolve(&folder->entry, name, out));
    int error = lookup_key(folder, name, &out->key);
    if (error == ENAMETOOLONG && strlen(name) > NAME_MAX)
        return error;
    int failed = error == EPERM ? 0 : UNLOCKED(resolve_alias(&folder->entry, top, out));
    if (failed != 0 || (out->key == NULL && view != VIEW_VERSIONS))
        return failed; /* no key can have this name; creating it says why */
    return view == VIEW_VERSIONS ? UNLOCKED(past_resolve(&folder->entry, name, out)) : UNLOCKED(resolve(out));
}

/* --- The inode --- */

/* Waits while a call holds an inode without uncommitted changes. That call may know less than the store does. */
static void await_holder(struct inode *inode)
{
    while (inode->held && !draft_is_dirty(inode))
        pthread_cond_wait(&fs.changed, &fs.lock);
}

/* The child after such a wait. */
static struct inode *settled_child(struct inode *folder, const char *name)
{
    struct inode *child;
    while ((child = inode_child(folder, name)) != NULL && child->held && !draft_is_dirty(child))
        pthread_cond_wait(&fs.changed, &fs.lock);
    return child;
}

/* Lets an open file continue with a later version that extends it. */
static int follow(struct inode *inode, const struct remote_object *latest, struct moment checked)
{
    const struct remote_object *own = &inode->entry.object;
    if (inode->handles == 0 || inode->unlinked || inode_is_local(inode) || inode->entry.kind != S_IFREG ||
        latest->version == 0 || latest->size <= own->size || layout_kind(latest) != S_IFREG ||
        inode->checked.sequence > checked.sequence)
        return 0;
    inode_hold(inode);
    const size_t size = own->size < TAIL_BYTES ? own->size : TAIL_BYTES;
    char *tails = cli_must(malloc(2 * size + 1));
    int error = UNLOCKED(remote_read(&fs.remote, inode_source(inode), own, own->size - size, size, tails));
    if (error == 0)
        error = UNLOCKED(remote_read(&fs.remote, inode->entry.key, latest, own->size - size, size, tails + size));
    if (error == 0 && memcmp(tails, tails + size, size) == 0) {
        struct remote_object object = remote_object_dup(latest);
        draft_destroy(inode);
        inode_adopt(inode, &object);
        inode->checked = checked;
        inode_invalidate(inode);
        inode->growing = true;
        inode->generation++;
    }
    free(tails);
    inode_release(inode);
    return error == ESTALE ? 0 : error;
}

/* Brings the inode up to date, or returns false if the entry needs another inode. */
static bool reconcile(struct inode *inode, struct entry *entry, struct moment checked)
{
    if (inode->entry.view == VIEW_LIVE && (inode_is_local(inode) || inode->checked.sequence > checked.sequence))
        return true;
    /* A request that began earlier can reach the store later, and so bring a newer version first. */
    if (inode->entry.view == VIEW_LIVE && inode->rebased > checked.sequence && entry->kind == inode->entry.kind &&
        entry->object.version != 0 && entry->object.time_ns < inode->entry.object.time_ns)
        return true;
    const bool same = remote_object_same(&inode->entry.object, &entry->object);
    if (inode->entry.kind != S_IFDIR &&
        (!same || entry->kind != inode->entry.kind || entry->at_ns != inode->entry.at_ns))
        return false;
    /* An emptied folder gives way to a file that another client has written under its key. */
    const struct inode *own = inode_child(inode, LAYOUT_OWN_OBJECT);
    const bool foreign =
        entry->kind != 0 && !same && (own == NULL || !remote_object_same(&own->entry.object, &entry->object));
    if (inode->entry.kind == S_IFDIR && entry->kind != S_IFDIR && (!inode->pinned || foreign) &&
        !folder_has_local(inode))
        return false;
    if (!same)
        inode_adopt(inode, &entry->object);
    inode->checked = checked;
    return true;
}

int lookup_child(struct inode *folder, const char *name, struct inode **out)
{
    struct inode *child = *out = inode_child(folder, name);
    const enum view view = folder->entry.view;
    /* An open passes through a link without opening it, so this is the only chance to check the link. */
    const bool cached = child != NULL && child->entry.kind != S_IFLNK && watch_vouches(child);
    if (child != NULL && (view == VIEW_CUT || (view == VIEW_LIVE && (draft_is_dirty(child) || cached))))
        return 0;
    struct entry entry;
    const struct moment checked = moment_now();
    int error = find_entry(folder, name, &entry);
    child = settled_child(folder, name);
    if (error == 0 && child != NULL && view == VIEW_LIVE && entry.kind == S_IFREG) {
        error = follow(child, &entry.object, checked);
        child = inode_child(folder, name);
    }
    if (error == 0 && (child == NULL || !reconcile(child, &entry, checked))) {
        if (entry.kind == 0 && child != NULL)
            inode_detach(child);
        child = entry.kind != 0 ? inode_create(folder, &entry, checked) : NULL;
    }
    entry_free(&entry);
    *out = error == 0 ? child : NULL;
    return error == 0 && child == NULL ? ENOENT : error;
}

int lookup_refresh(struct inode *inode)
{
    if (inode->entry.view != VIEW_LIVE || inode == fs.root || inode->unlinked || draft_is_dirty(inode))
        return 0;
    const struct moment checked = moment_now();
    /* For a file only its own key matters, as for the name @object. */
    struct entry entry = {.name = cli_must(strdup(inode->entry.kind == S_IFDIR ? "" : LAYOUT_OWN_OBJECT)),
                          .key = cli_must(strdup(inode->entry.key))};
    const bool vouched = watch_vouches(inode);
    const struct moment before = inode->checked;
    int error = UNLOCKED(resolve(&entry));
    await_holder(inode);
    if (inode->unlinked || strcmp(entry.key, inode->entry.key) != 0) { /* by this mount, meanwhile */
        entry_free(&entry);
        return error;
    }
    if (error == 0)
        error = follow(inode, &entry.object, checked);
    if (error == 0 && !reconcile(inode, &entry, checked)) {
        inode->checked = inode->parent == NULL ? checked : (struct moment){0}; /* the next lookup replaces it */
        error = ESTALE;
    } else if (error == 0 && !vouched && inode->entry.kind != S_IFDIR && inode->parent != NULL &&
               inode->checked.sequence == checked.sequence) {
        inode->checked = before; /* the next lookup still has to look for keys below it */
    }
    entry_free(&entry);
    return error;
}

/* --- Operations --- */

static void on_lookup(fuse_req_t request, fuse_ino_t parent, const char *name)
{
    struct fuse_entry_param entry = {0};
    struct call call;
    struct inode *child;
    int error = lookup_child(call_begin(&call, parent), name, &child);
    const bool deferred = error == 0 && pages_defer_reply(request, child, PAGES_REPLY_ENTRY);
    if (error == 0 && !deferred)
        entry = inode_entry(child);
    if (error != 0 || child->entry.kind != S_IFREG) /* no open of this key follows */
        (void)file_end_retry(fuse_req_ctx(request)->pid, error == 0 ? child->entry.key : NULL);
    call_end(&call);
    if (!deferred)
        reply_entry(request, error, &entry);
}

static void on_forget(fuse_req_t request, fuse_ino_t ino, uint64_t lookups)
{
    pthread_mutex_lock(&fs.lock);
    if (ino != FUSE_ROOT_ID)
        inode_forget(inode_of(ino), lookups);
    pthread_mutex_unlock(&fs.lock);
    fuse_reply_none(request);
}

void lookup_operations(struct fuse_lowlevel_ops *operations)
{
    operations->lookup = on_lookup;
    operations->forget = on_forget;
}
