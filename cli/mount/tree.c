/* Inodes, their names and their lifetimes, and the calls that use them. */
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "cli/mount/draft.h"
#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/random.h"

#define LIVE_SECONDS  1.0
#define FIXED_SECONDS 3600.0
#define BLOCK_BYTES   (1 << 20) /* programs size their buffers by it */
#define RETIRED_MAX   4096

struct fs fs = {.lock = PTHREAD_MUTEX_INITIALIZER, .changed = PTHREAD_COND_INITIALIZER};
static struct call *calls;

/* --- Calls --- */

static bool in_moving_folder(const struct inode *inode)
{
    while (inode != NULL && !inode->moving)
        inode = inode->parent;
    return inode != NULL;
}

bool inode_is_within(const struct inode *inode, const struct inode *folder)
{
    while (inode != NULL && inode != folder)
        inode = inode->parent;
    return inode != NULL;
}

void call_begin_pair(struct call *call, fuse_ino_t first, fuse_ino_t second)
{
    *call = (struct call){.inodes = {inode_of(first), inode_of(second)}};
    pthread_mutex_lock(&fs.lock);
    while (in_moving_folder(call->inodes[0]) || in_moving_folder(call->inodes[1]))
        pthread_cond_wait(&fs.changed, &fs.lock);
    call->inodes[0]->references++;
    call->inodes[1]->references++;
    DL_APPEND(calls, call);
}

struct inode *call_begin(struct call *call, fuse_ino_t ino)
{
    call_begin_pair(call, ino, ino);
    return call->inodes[0];
}

void call_end(struct call *call)
{
    DL_DELETE(calls, call);
    inode_forget(call->inodes[0], 1);
    inode_forget(call->inodes[1], 1);
    pthread_cond_broadcast(&fs.changed);
    pthread_mutex_unlock(&fs.lock);
}

void folder_pause(struct inode *folder)
{
    folder->moving = true;
    for (const struct call *call = calls; call != NULL;) {
        if (inode_is_within(call->inodes[0], folder) || inode_is_within(call->inodes[1], folder)) {
            pthread_cond_wait(&fs.changed, &fs.lock);
            call = calls;
        } else {
            call = call->next;
        }
    }
}

void folder_resume(struct inode *folder)
{
    folder->moving = false;
    pthread_cond_broadcast(&fs.changed);
}

void inode_hold(struct inode *inode)
{
    inode->references++;
    while (inode->held)
        pthread_cond_wait(&fs.changed, &fs.lock);
    inode->held = true;
}

void inode_release(struct inode *inode)
{
    inode->held = false;
    pthread_cond_broadcast(&fs.changed);
    inode_forget(inode, 1);
}

/* --- Names and lifetimes --- */

struct inode *inode_of(fuse_ino_t ino)
{
    return ino == FUSE_ROOT_ID ? fs.root : (struct inode *)(uintptr_t)ino;
}

fuse_ino_t inode_id(const struct inode *inode)
{
    return inode == fs.root ? FUSE_ROOT_ID : (fuse_ino_t)(uintptr_t)inode;
}

struct inode *inode_child(const struct inode *folder, const char *name)
{
    struct inode *child;
    HASH_FIND_STR(folder->children, name, child);
    return child;
}

static void attach(struct inode *inode, struct inode *parent)
{
    inode->parent = parent;
    HASH_ADD_KEYPTR(hh, parent->children, inode->entry.name, strlen(inode->entry.name), inode);
}

/* Returns the former parent. */
static struct inode *take_name(struct inode *inode)
{
    struct inode *parent = inode->parent;
    if (parent != NULL)
        HASH_DEL(parent->children, inode);
    inode->parent = NULL;
    return parent;
}

/* The numbers of files that the kernel has forgotten, by key. When it finds that a name has a new inode, the kernel
 * forgets that inode and looks the name up again, and the number has to survive this. */
static struct retired {
    uint32_t key;
    uint64_t ino;
} retired[RETIRED_MAX];

static void retire(const struct inode *inode)
{
    if (inode->parent == NULL || inode->entry.view != VIEW_LIVE || inode->entry.kind != S_IFREG)
        return;
    const uint32_t key = crc32c(inode->entry.key, strlen(inode->entry.key));
    retired[key % RETIRED_MAX] = (struct retired){key, inode->ino};
}

/* Returns the number once, or 0. */
static uint64_t take_retired(const struct entry *entry)
{
    if (entry->view != VIEW_LIVE || entry->kind != S_IFREG)
        return 0;
    const uint32_t key = crc32c(entry->key, strlen(entry->key));
    struct retired *slot = &retired[key % RETIRED_MAX];
    const uint64_t ino = slot->key == key ? slot->ino : 0;
    slot->ino -= ino;
    return ino;
}

void inode_forget(struct inode *inode, uint64_t references)
{
    inode->references -= references;
    while (inode != NULL && inode != fs.root && inode->references == 0 && inode->children == NULL && !inode->pinned) {
        retire(inode);
        struct inode *parent = take_name(inode);
        draft_destroy(inode);
        entry_free(&inode->entry);
        free(inode->source);
        free(inode);
        inode = parent;
    }
}

void inode_detach(struct inode *inode)
{
    struct inode *parent = take_name(inode);
    inode->pinned = false;
    inode_forget(inode, 0);
    if (parent != NULL)
        inode_forget(parent, 0);
}

void inode_move(struct inode *inode, struct inode *parent, const char *name)
{
    (void)take_name(inode);
    free(inode->entry.name);
    inode->entry.name = cli_must(strdup(name));
    attach(inode, parent);
}

/* The numbers start far from those of other file systems, because descriptors.c compares them without a device. */
static uint64_t next_ino(void)
{
    static uint64_t last;
    if (last == 0)
        last = (random_os() >> 12) | (UINT64_C(1) << 51);
    return ++last;
}

struct inode *inode_create(struct inode *parent, struct entry *entry, struct moment checked)
{
    struct inode *inode = cli_must(calloc(1, sizeof(*inode)));
    struct inode *former = parent != NULL ? inode_child(parent, entry->name) : NULL;
    struct remote_object object = entry->object;
    entry->object = (struct remote_object){0};
    inode->entry = *entry;
    *entry = (struct entry){0};
    inode->checked = checked;
    /* cp refuses a file whose number changes between stat and open. */
    bool succeeds = former != NULL && former->entry.kind == inode->entry.kind && former->handles == 0;
    const uint64_t earlier = take_retired(&inode->entry);
    inode->ino = succeeds ? former->ino : former == NULL && earlier != 0 && object.version != 0 ? earlier : next_ino();
    inode->attributes = layout_defaults(inode->entry.kind);
    inode->attributes.mtime = inode->ctime =
        timespec_of(inode->entry.at_ns != 0 ? inode->entry.at_ns : clock_realtime_ns());
    /* The modes of the folders above a file do not protect its versions, so other users are kept out. */
    if (inode->entry.view == VIEW_VERSIONS && inode->entry.kind == S_IFDIR)
        inode->attributes.mode = S_IFDIR | S_IRWXU;
    inode_adopt(inode, &object);
    if (former != NULL)
        inode_detach(former);
    if (parent != NULL)
        attach(inode, parent);
    return inode;
}

void entry_free(struct entry *entry)
{
    free(entry->name);
    free(entry->key);
    remote_object_free(&entry->object);
    *entry = (struct entry){0};
}

/* --- Contents and attributes --- */

void inode_rebase(struct inode *inode, struct remote_object *object)
{
    remote_object_take(&inode->entry.object, object);
    free(inode->source);
    inode->source = NULL;
    inode->rebased = moment_now().sequence;
}

void inode_adopt(struct inode *inode, struct remote_object *object)
{
    inode_rebase(inode, object);
    const struct remote_object *own = &inode->entry.object;
    if (own->version == 0 || inode_has_own_object(inode))
        return;
    inode->attributes = layout_attributes_of(own);
    inode->attributes.mode = inode->entry.kind | (inode->attributes.mode & ~(mode_t)S_IFMT);
    inode->ctime = timespec_of(own->time_ns);
    inode->size = own->size;
    inode->pinned = false;
}

const char *inode_source(const struct inode *inode)
{
    return inode->source != NULL ? inode->source : inode->entry.key;
}

bool inode_is_local(const struct inode *inode)
{
    return inode->held || draft_is_dirty(inode);
}

bool inode_is_top(const struct inode *folder)
{
    return strcmp(folder->entry.key, fs.root->entry.key) == 0;
}

bool inode_has_own_object(const struct inode *folder)
{
    return folder->entry.kind == S_IFDIR && folder->entry.object.version != 0 &&
           layout_kind(&folder->entry.object) != S_IFDIR;
}

void folder_touch(struct inode *folder, bool removed)
{
    folder->attributes.mtime = folder->ctime = timespec_of(clock_realtime_ns());
    if (removed && folder->parent != NULL && (folder->entry.object.version == 0 || inode_has_own_object(folder)))
        folder->pinned = true;
}

struct timespec timespec_of(uint64_t ns)
{
    return (struct timespec){(time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S)};
}

struct stat inode_stat(const struct inode *inode)
{
    const struct layout_attributes *attributes = &inode->attributes;
    return (struct stat){
        .st_ino = inode->ino,
        .st_mode = attributes->mode,
        .st_nlink = inode->unlinked ? 0 : 1, /* for a folder, 1 means that its subfolders are not counted */
        .st_uid = attributes->uid != LAYOUT_NO_OWNER ? attributes->uid : fs.uid,
        .st_gid = attributes->gid != LAYOUT_NO_OWNER ? attributes->gid : fs.gid,
        .st_size = (off_t)inode->size,
        .st_blksize = BLOCK_BYTES,
        .st_blocks = (blkcnt_t)((inode->size + 511) / 512),
        .st_atim = attributes->mtime,
        .st_mtim = attributes->mtime,
        .st_ctim = inode->ctime,
    };
}

double inode_timeout(const struct inode *inode)
{
    return inode->growing ? 0 : inode->entry.view == VIEW_LIVE ? LIVE_SECONDS : FIXED_SECONDS;
}

void inode_invalidate(const struct inode *inode)
{
    if (!inode->growing)
        (void)fuse_lowlevel_notify_inval_inode(fs.session, inode_id(inode), -1, 0);
}

/* The kernel asks for a file's name each time. Telling it to drop a name instead would wait for the folder's lock, and
 * a mount that is killed during that wait never exits. */
struct fuse_entry_param inode_entry(struct inode *inode)
{
    const bool fixed = inode->entry.view == VIEW_CUT && inode->entry.kind != S_IFLNK;
    inode->references++;
    return (struct fuse_entry_param){
        .ino = inode_id(inode),
        .attr = inode_stat(inode),
        .attr_timeout = inode_timeout(inode),
        .entry_timeout = fixed                          ? FIXED_SECONDS
                         : inode->entry.kind == S_IFDIR ? LIVE_SECONDS
                                                        : 0,
    };
}

void reply_entry(fuse_req_t request, int error, const struct fuse_entry_param *entry)
{
    if (error != 0) {
        fuse_reply_err(request, error);
    } else if (fuse_reply_entry(request, entry) != 0) {
        pthread_mutex_lock(&fs.lock);
        inode_forget(inode_of(entry->ino), 1);
        pthread_mutex_unlock(&fs.lock);
    }
}
