/* SIGHUP asks a program to reload its files, but it is also what a closing terminal sends. The two are told apart by
 * whether the terminal is still there. */
#ifndef CLI_COMMON_HANGUP_H
#define CLI_COMMON_HANGUP_H

#include <signal.h>
#include <stdbool.h>

#define HANGUP_POLL_MS 200

/* Before any thread starts: blocks SIGHUP, so that it can be read from a signalfd. */
void hangup_init(void);
/* What a program that supervises children waits for: SIGINT, SIGTERM, SIGHUP and SIGCHLD. */
sigset_t hangup_supervisor_signals(void);
/* SIGHUP has arrived. */
void hangup_note(void);
/* A terminal program may signal its shell shortly before it closes. While this is true, call hangup_is_final every
 * HANGUP_POLL_MS. */
bool hangup_is_recent(void);
/* The terminal has closed, and the program was not started with nohup: it should stop. */
bool hangup_is_final(void);

#endif
