#include "cli/copy/temporary.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <sys/random.h>
#include <unistd.h>

/* Workers share `creating` while they create a file, so that none appears after the cleanup has begun. */
static pthread_rwlock_t creating = PTHREAD_RWLOCK_WRITER_NONRECURSIVE_INITIALIZER_NP;
static pthread_mutex_t list_lock = PTHREAD_MUTEX_INITIALIZER;
static struct temporary *list;
static sigset_t guarded;

/* The default action follows, so that a shell still sees which signal ended the command. */
static void *await_signal(void *arg)
{
    int number = SIGTERM;
    (void)sigwait(&guarded, &number);
    pthread_rwlock_wrlock(&creating);
    pthread_mutex_lock(&list_lock);
    for (const struct temporary *each = list; each != NULL; each = each->next)
        (void)unlinkat(each->folder, each->name, 0);
    pthread_sigmask(SIG_UNBLOCK, &guarded, NULL);
    (void)raise(number);
    return arg;
}

void temporary_guard(void)
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    pthread_t thread;
    sigemptyset(&guarded);
    for (size_t i = 0; i < sizeof(numbers) / sizeof(numbers[0]); i++) {
        struct sigaction before;
        /* One that is ignored, as under nohup, stays so. */
        if (sigaction(numbers[i], NULL, &before) == 0 && before.sa_handler == SIG_DFL)
            sigaddset(&guarded, numbers[i]);
    }
    /* These become errors of the write that caused them. */
    (void)signal(SIGPIPE, SIG_IGN);
    (void)signal(SIGXFSZ, SIG_IGN);
    pthread_sigmask(SIG_BLOCK, &guarded, NULL);
    if (pthread_create(&thread, NULL, await_signal, NULL) == 0)
        pthread_detach(thread);
    else
        pthread_sigmask(SIG_UNBLOCK, &guarded, NULL);
}

int temporary_init(struct temporary *self, int folder, const char *link_target)
{
    unsigned long long random = 0;
    *self = (struct temporary){.folder = folder, .file = -1};
    if (getrandom(&random, sizeof(random), 0) < 0)
        return errno;
    (void)snprintf(self->name, sizeof(self->name), ".sluice-cp-%016llx", random);
    pthread_rwlock_rdlock(&creating);
    if (link_target == NULL)
        self->file = openat(folder, self->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    const int error = (link_target == NULL ? self->file : symlinkat(link_target, folder, self->name)) < 0 ? errno : 0;
    if (error == 0) {
        pthread_mutex_lock(&list_lock);
        self->next = list;
        list = self;
        pthread_mutex_unlock(&list_lock);
    }
    pthread_rwlock_unlock(&creating);
    return error;
}

int temporary_deinit(struct temporary *self, const char *name)
{
    int error = self->file >= 0 && close(self->file) != 0 ? errno : 0;
    if (error == 0 && name != NULL && renameat(self->folder, self->name, self->folder, name) != 0)
        error = errno;
    if (error != 0 || name == NULL)
        (void)unlinkat(self->folder, self->name, 0);
    pthread_mutex_lock(&list_lock);
    struct temporary **link = &list;
    while (*link != self)
        link = &(*link)->next;
    *link = self->next;
    pthread_mutex_unlock(&list_lock);
    return error;
}
