/* What a thread asks of the kernel when it begins. */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

/* For a thread that runs for microseconds and is waited for: the scheduler lets it run as soon as it wakes, even where
 * another one has the processor, and takes the processor from it as soon. It gets no more time than others do. Linux
 * 6.12 and later know this; older ones go on as before. */
void thread_prompt(void);

/* For a thread that runs user code: raises its nice value above that of the process's first thread. The threads and
 * processes that it starts inherit the value. This cannot be undone, and calling it again changes nothing. */
void thread_runs_user_code(void);
/* Sets by how much, 0 to 19; the default is 5, about a third of the node's CPU weight. Call before threads start. */
void thread_set_user_nice(int increment);

#endif
