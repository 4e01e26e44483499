/* How files map to objects: kinds, attributes as labels, and names. docs/guides/files/mount.md has the rules. Pure
 * functions.
 */
#ifndef CLI_REMOTE_LAYOUT_H
#define CLI_REMOTE_LAYOUT_H

#include <limits.h>
#include <sys/stat.h>

#include "api/sluice_labels.h"
#include "cli/remote/remote.h"

#define LAYOUT_FOLDER_TYPE "inode/directory"
#define LAYOUT_LINK_TYPE   "inode/symlink"
#define LAYOUT_OWN_OBJECT  "@object" /* in a folder, the object whose key is the folder's */
#define LAYOUT_PAST        ".sluice"
#define LAYOUT_LABELS      "fs." /* the prefix of the labels that hold attributes */
#define LAYOUT_NO_OWNER    UINT32_MAX

struct layout_attributes {
    mode_t mode;       /* with S_IFREG, S_IFDIR or S_IFLNK */
    uint32_t uid, gid; /* LAYOUT_NO_OWNER: the reader's own */
    struct timespec mtime;
};

/* S_IFREG, S_IFDIR or S_IFLNK. An object that cannot be what its content type says is a regular file. */
mode_t layout_kind(const struct remote_object *object);
/* Those of an object of this kind that has no labels. */
struct layout_attributes layout_defaults(mode_t kind);
/* Ignores a malformed label. */
struct layout_attributes layout_attributes_of(const struct remote_object *object);
/* Writes them into the labels of a value of `size` bytes. The mtime is left out if the labels have no room for it.
 * False, with no change, if they have none for the mode and the owner. */
bool layout_store_attributes(struct remote_object *object, const struct layout_attributes *attributes, uint64_t size);
bool layout_find_label(const struct remote_object *object, const char *name, struct sluice_label *out);
/* Sets one label, or removes it if `value` is NULL. Returns NULL, or what is wrong. */
const char *layout_set_label(struct remote_object *object, const char *name, const char *value, size_t value_size);

/* "FOLDER/NAME" on the heap, or the name alone if the folder is "". */
char *path_join(const char *folder, const char *name);
/* The file name of a key's segment: the segment itself or its alias. `top`: in the top folder of a mount. */
void layout_name(const char *segment, size_t size, bool top, char out[NAME_MAX + 1]);
/* If `name` has the form of an alias, the number of its bytes that begin the segment; otherwise 0. */
size_t layout_alias_stem(const char *name);

#endif
