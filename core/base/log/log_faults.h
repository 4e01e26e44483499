/* Records where a program has crashed, since few machines keep core dumps. */
#ifndef BASE_LOG_FAULTS_H
#define BASE_LOG_FAULTS_H

/* From now on, SIGSEGV, SIGBUS, SIGILL and SIGFPE write a backtrace to standard error before they end the process.
 * A signal that has a handler, such as a sanitizer's, keeps it. Call it once, before other threads start. */
void log_faults(void);

#endif
