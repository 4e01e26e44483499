#ifndef FUSE_DESCRIPTORS_H
#define FUSE_DESCRIPTORS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

/* How many descriptors the thread's process has that can write to the inode; 0 if /proc does not tell. */
unsigned descriptors_writing(pid_t thread, uint64_t ino);
unsigned descriptors_writing_in_parent(pid_t thread, uint64_t ino);
/* The most recent process id, or 0 if /proc does not tell. */
pid_t descriptors_newest_process(void);
/* Has a process that started after `newest` inherited such a descriptor? */
bool descriptors_inherited(pid_t newest, uint64_t ino);

#endif
