/* How a message over shared memory is noticed: senders store their tails and ring the bell, one receiver polls, lets quiet links
 * rest, announces that it sleeps, looks again, sleeps. What must hold: whoever's message is out and who is through with ringing
 * does not find the receiver asleep with the message unread, whatever other senders do, stopped or dead at any point included.
 *
 * Memory is weaker than x86's: each process has a store for each place that others may see late and in any order, unless the
 * code says otherwise. A sequentially consistent store is out at once, behind all before it; so is an atomic read-modify-write.
 * (The loads that the protocol rests on are sequentially consistent in the code too, and stay where they are.)
 *
 * The credit that a reader returns goes the same way with the sides changed: a word in the peer's memory, then the bell.
 * Names are those of core/rdma: shm_memory.c, wait.c, fabric.c. */
#ifndef SENDERS
#define SENDERS 2
#endif
#ifndef MESSAGES
#define MESSAGES 2
#endif
#ifndef TIMEOUTS
#define TIMEOUTS 1
#endif
#define NOBODY 255
#define BIT(s) (1 << (s))

typedef fabric__bell {
    byte sleeping; /* 0: awake; else a number that this sleep has alone */
    byte words;    /* the slots' bits */
}
fabric__bell bell;

byte tail[SENDERS];  /* as memory has it */
byte frame[SENDERS]; /* frames up to this one lie in the ring whole */
bool edge;           /* a descriptor has become readable since epoll told so last */

/* Stores that are not out yet; 0: none. */
byte late_tail[SENDERS], late_frame[SENDERS];
byte late_sleeping; /* the receiver's; 1 more than the value */
byte seen[SENDERS]; /* a sender's own: the sleep that it saw, while it rings */

byte attended; /* the receiver's own knowledge */
byte head[SENDERS];
bool asleep;
bool done[SENDERS];
byte first;            /* the process number of sender 0 */
byte stopped = NOBODY; /* a process number */
bool dead; /* the stopped one; its death is told like any other event */

proctype memory_of(byte s)
{
    do
    :: atomic { late_frame[s] != 0 -> frame[s] = late_frame[s]; late_frame[s] = 0 }
    :: atomic { late_tail[s] != 0 && late_frame[s] == 0 -> tail[s] = late_tail[s]; late_tail[s] = 0 } /* a release */
    od
}

active proctype memory_of_receiver()
{
    do
    :: atomic { late_sleeping != 0 -> bell.sleeping = late_sleeping - 1; late_sleeping = 0 }
    od
}

inline drain(s)
{
    if :: late_frame[s] != 0 -> frame[s] = late_frame[s]; late_frame[s] = 0 :: else fi;
    if :: late_tail[s] != 0 -> tail[s] = late_tail[s]; late_tail[s] = 0 :: else fi
}

inline look_at_sleep(s)
{
    seen[s] = bell.sleeping;
    if
    :: seen[s] != 0 ->
#ifdef MISTAKE_CLEAR_FIRST
        atomic { drain(s); seen[s] = bell.sleeping; bell.sleeping = 0 }
        if :: atomic { seen[s] != 0 -> edge = true } :: else fi
#else
        edge = true; /* write to the eventfd */
        atomic { drain(s); if :: bell.sleeping == seen[s] -> bell.sleeping = 0 :: else fi; seen[s] = 0 } /* compare and exchange */
#endif
    :: else
    fi;
    seen[s] = 0
}

inline ring_bell(s)
{
#ifdef MISTAKE_SLEEP_BEFORE_BIT
    look_at_sleep(s);
#endif
    if
    :: (bell.words & BIT(s)) == 0 -> atomic { drain(s); bell.words = bell.words | BIT(s) }
    :: else
    fi;
#ifndef MISTAKE_SLEEP_BEFORE_BIT
    look_at_sleep(s);
#endif
}

inline shm__publish(s, number)
{
    late_frame[s] = number;
#ifdef MISTAKE_RELEASED_TAIL
    late_tail[s] = number;
#else
    atomic { drain(s); tail[s] = number }
#endif
    ring_bell(s)
}

proctype sender(byte s) provided (stopped != _pid)
{
    byte number = 0;
    do
    :: number < MESSAGES -> number++; shm__publish(s, number)
    :: number == MESSAGES -> break
    od;
    done[s] = true
}

#ifdef FATE
/* One sender is stopped at any point, or dies there; then the kernel tells, and what it had stored is out. */
active proctype fate()
{
    atomic { first != 0 -> stopped = first }
    if
    :: atomic { drain(0); dead = true; edge = true }
    :: skip
    fi
}
#endif

#ifdef STRANGER
/* A slot's former peer may still set its bit. */
active proctype stranger()
{
    atomic { bell.words = bell.words | BIT(SENDERS - 1) }
}
#endif

inline shm__attend(s)
{
    attended = attended | BIT(s);
    if
    :: (bell.words & BIT(s)) == 0 -> bell.words = bell.words | BIT(s)
    :: else
    fi
}

inline unattend(s)
{
    atomic { attended = attended & ~BIT(s); bell.words = bell.words & ~BIT(s) }
}

/* One load of the word; what follows from it is set bit by bit. */
inline fabric__bell_scan()
{
    d_step {
        fresh = bell.words & ~attended;
        attended = attended | (dead -> BIT(0) : 0);
        s = 0
    }
    do
    :: d_step { s < SENDERS && (fresh & BIT(s)) == 0 -> s++ }
    :: s < SENDERS && (fresh & BIT(s)) != 0 -> shm__attend(s); s++
    :: atomic { s == SENDERS -> fresh = 0; s = 0; break }
    od
}

inline shm__rest(s)
{
    unattend(s);
#ifndef MISTAKE_REST_WITHOUT_LOOK
    if
    :: tail[s] != head[s] -> shm__attend(s)
    :: else
    fi
#endif
}

/* It rests once it has been quiet for long. */
inline fabric__link_visit(s)
{
    if
    :: atomic { tail[s] != head[s] -> head[s] = tail[s]; assert(frame[s] >= head[s]) }
    :: atomic { tail[s] == head[s] -> skip }
    :: tail[s] == head[s] -> shm__rest(s)
    fi
}

inline fabric__has_work()
{
    atomic { work = (bell.words & ~attended) != 0; s = 0 }
    do
    :: atomic { s < SENDERS && !work -> work = (attended & BIT(s)) != 0 && tail[s] != head[s]; s++ }
    :: atomic { s == SENDERS || work -> s = 0; break }
    od
}

inline fabric__disarm()
{
    late_sleeping = 1
}

/* The lowest number that nobody has seen and not yet dealt with, which stands for a count that never comes again. */
inline number_of_sleep()
{
    sleeps = 1;
#ifndef MISTAKE_SLEEPS_LOOK_ALIKE
    do
    :: seen[0] == sleeps || seen[SENDERS - 1] == sleeps || seen[SENDERS / 2] == sleeps -> sleeps++
    :: else -> break
    od
#endif
}

inline fabric_arm()
{
#ifdef MISTAKE_RELAXED_ARM
    d_step { number_of_sleep(); late_sleeping = sleeps + 1; sleeps = 0 }
#else
    d_step { number_of_sleep(); late_sleeping = 0; bell.sleeping = sleeps; sleeps = 0 }
#endif
#ifdef MISTAKE_NO_SECOND_LOOK
    work = false;
#else
    fabric__has_work();
#endif
}

/* Asks the kernel; an edge is told once. */
inline fabric__collect()
{
    asleep = true;
    if
    :: atomic { edge -> edge = false; asleep = false }
    :: atomic { timeouts < TIMEOUTS -> timeouts++; asleep = false }
    fi
}

active proctype receiver()
{
    byte s = 0, fresh = 0, sleeps = 0, timeouts = 0;
    bool work;
    do
    :: fabric__bell_scan();
        do
        :: d_step { s < SENDERS && (attended & BIT(s)) == 0 -> s++ }
        :: s < SENDERS && (attended & BIT(s)) != 0 -> fabric__link_visit(s); s++
        :: atomic { s == SENDERS -> s = 0; break }
        od;
        fabric__has_work();
        if
        :: !work ->
            fabric_arm();
            if
            :: !work ->
#ifdef MISTAKE_EDGE_FORGOTTEN
                edge = false;
#endif
                fabric__collect()
            :: atomic { work -> work = false }
            fi;
            fabric__disarm()
        :: atomic { work -> work = false }
        fi
    od
}

/* Asleep with nothing under way that would wake it: then nothing of those who are through may be unread. */
active proctype monitor()
{
    byte i = 0;
    do
    :: i < SENDERS -> atomic { done[i] || (i == 0 && stopped != NOBODY) -> i++ }
    :: else -> break
    od;
    atomic {
        asleep && !edge && late_sleeping == 0 && late_tail[0] == 0 && late_tail[SENDERS - 1] == 0 && late_frame[0] == 0 &&
            late_frame[SENDERS - 1] == 0 ->
            i = 0;
            do
            :: i < SENDERS -> assert(head[i] == tail[i] || (i == 0 && !done[i] && !dead)); i++
            :: else -> break
            od
    }
}

init
{
    byte s = 0;
    atomic {
        attended = BIT(SENDERS) - 1; /* a link that comes up is looked at */
        bell.words = attended;
        do
        :: s < SENDERS ->
            run memory_of(s);
            if :: s == 0 -> first = run sender(s) :: else -> run sender(s) fi;
            s++
        :: else -> break
        od
    }
}
