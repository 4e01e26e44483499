#include "core/lambda/common/alarms__.h"

/* Joins two heaps, either of which may be empty. */
static struct alarm *meld(struct alarm *one, struct alarm *other)
{
    if (one == NULL || other == NULL)
        return one != NULL ? one : other;
    struct alarm *root = other->due_ns < one->due_ns ? other : one, *child = root == one ? other : one;
    child->next = root->child;
    if (child->next != NULL)
        child->next->previous = child;
    child->previous = root;
    root->child = child;
    return root;
}

/* Joins siblings in pairs from the first on, and then the pairs from the last on. */
static struct alarm *meld_siblings(struct alarm *first)
{
    struct alarm *pairs = NULL, *root = NULL;
    while (first != NULL) {
        struct alarm *second = first->next, *rest = second == NULL ? NULL : second->next;
        struct alarm *pair = meld(first, second);
        pair->next = pairs;
        pairs = pair;
        first = rest;
    }
    while (pairs != NULL) {
        struct alarm *next = pairs->next;
        root = meld(root, pairs);
        pairs = next;
    }
    return root;
}

static void set_first(struct alarms *self, struct alarm *first)
{
    self->first = first;
    if (first != NULL) {
        first->previous = first;
        first->next = NULL;
    }
}

void alarms_cancel(struct alarms *self, struct alarm *alarm)
{
    if (!alarm_is_set(alarm))
        return;
    if (alarm != self->first) {
        *(alarm->previous->child == alarm ? &alarm->previous->child : &alarm->previous->next) = alarm->next;
        if (alarm->next != NULL)
            alarm->next->previous = alarm->previous;
    }
    set_first(self, meld(alarm == self->first ? NULL : self->first, meld_siblings(alarm->child)));
    *alarm = (struct alarm){.due_ns = alarm->due_ns};
}

void alarms_set(struct alarms *self, struct alarm *alarm, uint64_t due_ns)
{
    alarms_cancel(self, alarm);
    alarm->due_ns = due_ns;
    set_first(self, meld(self->first, alarm));
}

struct alarm *alarms_take(struct alarms *self, uint64_t now)
{
    struct alarm *first = self->first;
    if (first == NULL || first->due_ns > now)
        return NULL;
    alarms_cancel(self, first);
    return first;
}
