#include "video/files/folder.h"

#include <fts.h>
#include <sys/stat.h>

#include "video/files/file.h"

/* FFmpeg would also read a recorder's thumbnails and playlists as video. */
#define EXTENSIONS                                                                                                     \
    "264,265,3gp,asf,avi,dav,flv,h264,h265,hevc,m2ts,m4v,mjpeg,mjpg,mkv,mov,mp4,mpeg,mpg,mts,mxf,nut,ps,ts,vob,webm,"  \
    "wmv"
#define ADVICE "nothing was stored. With --start, the files follow each other in the order of their names"

static bool list(struct folder *self, const struct camera_options *options)
{
    struct bytes found = {0};
    char *roots[] = {realpath(options->source, NULL), NULL}; /* the folder's own name may have the date */
    FTS *tree = roots[0] != NULL ? fts_open(roots, FTS_LOGICAL, NULL) : NULL;
    bool readable = tree != NULL;
    size_t others = 0;
    if (!readable)
        LOG_ERROR(CAMERA_LOG, "%s: cannot read the folder: %s", options->key, strerror(errno));
    for (FTSENT *entry; readable && (entry = fts_read(tree)) != NULL;) {
        const int kind = entry->fts_info;
        if (entry->fts_level > 0 && (entry->fts_name[0] == '.' || strcmp(entry->fts_name, "lost+found") == 0)) {
            (void)fts_set(tree, entry, FTS_SKIP);
        } else if (kind == FTS_DNR || kind == FTS_ERR || kind == FTS_NS) {
            LOG_ERROR(CAMERA_LOG, "%s: cannot read %s: %s", options->key, entry->fts_path, strerror(entry->fts_errno));
            readable = false;
        } else if ((kind == FTS_F || kind == FTS_SLNONE) && av_match_ext(entry->fts_name, EXTENSIONS)) {
            const struct recording recording = {.path = cli_must(strdup(entry->fts_path)),
                                                .modified = entry->fts_statp->st_mtime};
            cli_must_status(bytes_append(&found, &recording, sizeof(recording)));
        } else if (kind == FTS_F && others++ == 0) {
            LOG_INFO(CAMERA_LOG, "%s: ignoring files without a video's extension, such as %s", options->key,
                     entry->fts_path);
        }
    }
    if (tree != NULL)
        (void)fts_close(tree);
    free(roots[0]);
    *self = (struct folder){(struct recording *)found.data, found.size / sizeof(struct recording)};
    if (readable && self->count == 0)
        LOG_ERROR(CAMERA_LOG, "%s: the folder has no file with one of the extensions " EXTENSIONS, options->key);
    return readable && self->count > 0;
}

/* The import reports a file that cannot be read. */
static bool find_start(struct recording *self, struct camera *camera)
{
    struct file file;
    const bool readable = file_open(&file, camera, self->path) == INPUT_OK;
    if (readable && !name_time_read(self->path, self->modified, &self->start))
        self->start = (struct name_time){.ns = file_created_ns(&file), .resolution_ns = NS_PER_S};
    self->duration_ns = readable ? file_duration_ns(&file) : 0;
    file_close(&file);
    if (!readable || self->start.ns != 0)
        return true;
    LOG_ERROR(CAMERA_LOG,
              "%s: %s has neither a time such as 2026-05-01_12-00-00 in its name nor a creation time; " ADVICE,
              camera->options->key, self->path);
    return false;
}

static int compare(const void *left, const void *right)
{
    const struct recording *a = left, *b = right;
    return a->start.ns != b->start.ns ? FFDIFFSIGN(a->start.ns, b->start.ns) : strverscmp(a->path, b->path);
}

static bool are_consecutive(const struct recording *first, const struct recording *second, const char *key)
{
    const int64_t overlap_ns = first->start.ns - second->start.ns + first->duration_ns;
    if (overlap_ns - second->start.resolution_ns <= FFMIN(FOLDER_OVERLAP_NS_MAX, first->duration_ns / 2))
        return true;
    LOG_ERROR(CAMERA_LOG, "%s: %s and %s overlap by %.1f s, but a key takes one camera; " ADVICE, key, first->path,
              second->path, (double)overlap_ns / NS_PER_S);
    return false;
}

bool folder_init(struct folder *self, struct camera *camera, bool dated)
{
    const char *key = camera->options->key;
    bool valid = list(self, camera->options), local = false;
    for (size_t i = 0; dated && valid && i < self->count && !camera->stopping; i++) {
        valid = find_start(&self->recordings[i], camera);
        local |= self->recordings[i].start.local;
    }
    if (valid)
        qsort(self->recordings, self->count, sizeof(*self->recordings), compare);
    for (size_t i = 1; valid && i < self->count; i++)
        valid = are_consecutive(&self->recordings[i - 1], &self->recordings[i], key);
    if (valid && local)
        LOG_INFO(CAMERA_LOG, "%s: reading the names' times in the zone %s; set TZ for another", key, tzname[0]);
    return valid;
}

void folder_deinit(struct folder *self)
{
    for (size_t i = 0; i < self->count; i++)
        free(self->recordings[i].path);
    free(self->recordings);
}
