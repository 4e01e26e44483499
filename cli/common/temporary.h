/* Large temporary files. */
#ifndef CLI_COMMON_TEMPORARY_H
#define CLI_COMMON_TEMPORARY_H

/* $TMPDIR or /var/tmp; not /tmp, which is often in memory. */
const char *temporary_folder(void);
/* Deletes a folder with all that it contains, as far as it can. It follows no links. */
void temporary_remove_tree(const char *path);

#endif
