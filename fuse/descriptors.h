#ifndef FUSE_DESCRIPTORS_H
#define FUSE_DESCRIPTORS_H

#include <stdint.h>
#include <sys/types.h>

/* How many descriptors the thread's process has that can write to the inode; 0 if /proc does not tell. */
unsigned descriptors_writing(pid_t thread, uint64_t ino);
unsigned descriptors_writing_in_parent(pid_t thread, uint64_t ino);
/* The most that one of the thread's child processes has. */
unsigned descriptors_writing_in_children(pid_t thread, uint64_t ino);

#endif
