/* What each reading adds to a counter's increase. Pure; python/sluice/_counter.py has the same rule.
 *
 * 1. A rise adds its difference.
 * 2. A fall by at most a tenth, or to a negative number, is a glitch and adds its negative difference.
 * 3. Any other fall is a reset to 0, and adds the new reading.
 * 4. But if a steady counter jumps away and comes back to within a tenth, the jump is a glitch and does not count. It
 *    may stay away for one reading, or for any number of zeros. A counter is steady if its previous change was at most
 *    a tenth: one that moves faster, such as a day's rain, can reach its old value again after a real reset.
 * 5. Whole numbers may be a register of 16 or 32 bits. A signed one has wrapped if it falls below 0 by over half its
 *    range. An unsigned one has wrapped if it falls from near its end, and the rise across that is at most a quarter of
 *    its range. A signed one that leaps from its negative half to about 0 was reset. "Near" is within 256, or within
 *    four times the previous rise. If the counter then returns to within a tenth, that was a glitch and is taken back.
 *
 * The rule needs only the last three distinct numbers, and the next number. A reader that looks for those outside its
 * range gets the same result for a step in any range. */
#ifndef PROTOCOL_SERIES_COUNTER_H
#define PROTOCOL_SERIES_COUNTER_H

#include <stdbool.h>
#include <stdint.h>

#define COUNTER_RESETS_EXPECTED "auto, always or never"

/* Which falls are resets. */
enum counter_resets { COUNTER_AUTO, COUNTER_ALWAYS, COUNTER_NEVER };

struct counter_tally {
    double increase;
    uint32_t resets, glitches;
    uint32_t unconfirmed; /* 1: it ends with a number that may be a glitch, and no later one is known */
    uint32_t reserved;
};

struct counter {
    double recent[3]; /* the last numbers, newest first, without zeros and repetitions; 0: none */
    uint8_t resets;   /* enum counter_resets */
    uint8_t numbers;  /* so far, but at most 2 */
    uint8_t at_zero;  /* the last number is 0 */
    uint8_t jumped;   /* the last two numbers are recent[0] and recent[1] */
    uint32_t reserved;
};

bool counter_resets_parse(const char *text, enum counter_resets *out);

/* Could the next number show that the last one was a glitch? */
bool counter_is_unconfirmed(const struct counter *self);
/* Does this number show that the last one was a glitch, whose tally does not count? */
bool counter_retracts(const struct counter *self, double number);
/* What the number adds, once the caller has dropped a retracted tally. */
struct counter_tally counter_judge(const struct counter *self, double number);
void counter_append(struct counter *self, double number);
/* Adds a number that came before all others. False: older ones make no difference. */
bool counter_prepend(struct counter *self, double number);

#endif
