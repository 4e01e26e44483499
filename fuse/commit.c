/* From a draft to one version. */
#include <errno.h>

#include "fuse/draft.h"

#define CONFLICTS_MAX 100

/* O_APPEND alone: the bytes belong behind whichever version is the latest. */
static bool only_appends(const struct draft *draft)
{
    return !draft->placed && !draft->rewritten && !draft->exclusive;
}

static int send_tail(struct inode *inode, struct remote_write write, uint64_t end, struct remote_object *out)
{
    const struct draft *draft = inode->draft;
    const struct remote_object *base = &inode->entry.object;
    write.if_match = only_appends(draft) ? NULL : base;
    write.keeps_labels = only_appends(draft) && !draft->relabeled; /* another client may have changed them */
    int error = UNLOCKED(remote_append(&fs.remote, &write, draft->spool, base->size, end, out));
    if (error == ESTALE && only_appends(draft)) /* an earlier attempt made a version that retention has removed since */
        error = UNLOCKED(remote_stat(&fs.remote, write.key, 0, 0, out));
    return error;
}

static int send_whole(struct inode *inode, struct remote_write write, uint64_t end, struct remote_object *out)
{
    const struct draft *draft = inode->draft;
    const struct remote_object *base = &inode->entry.object;
    struct remote_upload upload;
    if (only_appends(draft) && inode->source != NULL)
        return ECANCELED; /* the version's number belongs to another key */
    int error = draft_complete(inode);
    if (error != 0)
        return error;
    write.if_match = only_appends(draft) && base->version != 0 ? base : NULL;
    write.if_absent = (only_appends(draft) || draft->exclusive) && base->version == 0;
    upload_finish(inode, &upload);
    pthread_mutex_unlock(&fs.lock);
    if (upload.offset > end)
        remote_upload_abort(&fs.remote, write.key, &upload);
    error = remote_put_file(&fs.remote, &write, &upload, draft->spool, end, out);
    remote_upload_abort(&fs.remote, write.key, &upload);
    pthread_mutex_lock(&fs.lock);
    return error;
}

static int catch_up(struct inode *inode)
{
    struct remote_object latest;
    struct attempt *attempt = &inode->draft->attempt;
    const uint64_t appended = attempt->end - inode->entry.object.size;
    int error = UNLOCKED(remote_stat(&fs.remote, inode->entry.key, 0, 0, &latest));
    if (error == ENOENT)
        remote_object_free(&latest);
    if (error == 0 || error == ENOENT)
        error = draft_rebase(inode, &latest);
    attempt->end = inode->entry.object.size + appended;
    remote_object_free(&latest);
    return error;
}

static void begin_attempt(struct inode *inode, uint64_t end)
{
    struct attempt *attempt = &inode->draft->attempt;
    struct remote_object facts = remote_object_dup(&inode->draft->facts);
    (void)layout_store_attributes(&facts, &inode->attributes, end);
    remote_object_take(&attempt->facts, &facts);
    remote_new_id(attempt->id);
    attempt->end = end;
}

/* Commits the file up to the attempt's end. */
static int send_attempt(struct inode *inode, struct remote_object *out)
{
    struct draft *draft = inode->draft;
    struct attempt *attempt = &draft->attempt;
    for (unsigned conflicts = 0; conflicts < CONFLICTS_MAX; conflicts++) {
        const struct remote_write write = {.key = inode->entry.key, .facts = &attempt->facts, .id = attempt->id};
        const bool patches = inode->entry.object.version != 0 && !draft->rewritten && !attempt->whole &&
                             (inode->source == NULL || only_appends(draft));
        int error = patches ? send_tail(inode, write, attempt->end, out) : send_whole(inode, write, attempt->end, out);
        const bool conflict = error == ECANCELED || error == ENOENT;
        if (patches && (error == EOPNOTSUPP || (conflict && !only_appends(draft))))
            attempt->whole = true;
        else if (!conflict || !only_appends(draft))
            return error == ECANCELED ? EEXIST : error;
        else if ((error = catch_up(inode)) != 0)
            return error;
        begin_attempt(inode, attempt->end);
    }
    cli_complain(fs.remote.common, "%s: other clients wrote first %u times in a row", inode->entry.key, CONFLICTS_MAX);
    return EBUSY;
}

void commit_end_exclusion(struct inode *inode)
{
    if (inode->draft == NULL || !inode->draft->exclusive)
        return;
    inode->draft->exclusive = false;
    pthread_mutex_unlock(&fs.lock);
    reservation_release(inode->entry.key);
    pthread_mutex_lock(&fs.lock);
}

static void committed(struct inode *inode, struct remote_object *written)
{
    struct draft *draft = inode->draft;
    const bool appended = only_appends(draft);
    commit_end_exclusion(inode);
    draft->dirty = draft->placed = draft->rewritten = draft->relabeled = draft->shadows = false;
    if (written->version == 0) { /* a trigger pool has dispatched it, and keeps nothing */
        remote_object_free(written);
        commit_abandon(inode);
        return;
    }
    inode->overwritten = inode->overwritten || (appended && written->version != inode->entry.object.version + 1);
    inode->size = written->size;
    inode_rebase(inode, written);
    if (appended) /* other clients' bytes may precede these, and a log's spool must not grow forever */
        draft_destroy(inode);
    if (appended)
        (void)fuse_lowlevel_notify_inval_inode(fs.session, inode_id(inode), -1, 0);
}

int commit_draft(struct inode *inode)
{
    if (!draft_is_dirty(inode))
        return 0;
    struct draft *draft = inode->draft;
    struct attempt *attempt = &draft->attempt;
    struct remote_object written = {0};
    int error = 0;
    const struct moment begun = moment_now();
    if (attempt->end != 0 && only_appends(draft)) {
        error = send_attempt(inode, &written);
        if (error == 0 && attempt->end < inode->size) {
            /* The bytes up to the attempt's end are stored now, and only later ones remain to be appended. */
            const uint64_t size = inode->entry.object.size;
            inode->entry.object.size = attempt->end;
            error = draft_rebase(inode, &written);
            inode->entry.object.size = error == 0 ? inode->entry.object.size : size;
            remote_object_free(&written);
        }
    }
    if (error == 0 && written.type == NULL) {
        attempt->whole = false;
        begin_attempt(inode, inode->size);
        error = send_attempt(inode, &written);
    }
    attempt->end = error == EIO ? attempt->end : 0;
    draft->failed = error != 0;
    /* If this commit's own event has arrived already, the next use checks the inode once more. */
    const bool overtaken = !watch_unchanged(inode->entry.key, begun);
    watch_note(inode->entry.key, false);
    inode->checked = overtaken ? begun : moment_now();
    if (error == 0)
        committed(inode, &written);
    return error;
}

void commit_abandon(struct inode *inode)
{
    commit_end_exclusion(inode);
    if (inode->draft != NULL)
        upload_discard(inode->draft);
    inode->unlinked = true;
    inode_detach(inode);
}
