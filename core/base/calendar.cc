// The C library has one time zone for the whole process, so this file uses those of Abseil.
//
// A step starts whenever the local clocks show the origin plus a multiple of its length. If they skip that time, it
// starts when they jump. If they show it twice, a step below a day starts both times, and a shift or any other step
// only the first.
#include "core/base/calendar.h"

#include <absl/time/civil_time.h>
#include <absl/time/time.h>

#include <algorithm>
#include <cstdio>
#include <cstring>
#include <string>

#include "core/base/local_time.h"

namespace
{

constexpr int64_t SECOND = 1000000000, DAY = STEP_DAY_S;
constexpr int64_t OFFSET_UNIT = 900; // of all zones since 1980
constexpr int64_t SHIFT_MAX = 10800; // by which clocks are put back
constexpr absl::CivilSecond EPOCH(1970, 1, 1);

absl::TimeZone zone_of(const calendar &self)
{
    absl::TimeZone zone = absl::FixedTimeZone(static_cast<int>(self.offset_s));
    if (self.zone[0] != '\0') // Abseil has kept it since calendar_init
        (void)absl::LoadTimeZone(std::string(TIME_ZONE_FOLDER) + self.zone, &zone);
    return zone;
}

absl::CivilSecond local_start(const calendar &self, int64_t index)
{
    const absl::CivilSecond origin = EPOCH + self.origin_s;
    return absl::CivilSecond(origin.year(), origin.month() + index * self.months, origin.day(), origin.hour(),
                             origin.minute(), origin.second() + index * self.seconds);
}

step_run find_run(const calendar *self, uint64_t time_ns)
{
    const absl::TimeZone zone = zone_of(*self);
    const int64_t time = static_cast<int64_t>(time_ns) / SECOND;
    const absl::CivilSecond local = zone.At(absl::FromUnixSeconds(time)).cs, origin = EPOCH + self->origin_s;
    const bool within_day = self->months == 0 && self->seconds < DAY;
    const int64_t near = self->months != 0 ? (absl::CivilMonth(local) - absl::CivilMonth(origin)) / self->months
                                           : (local - origin) / self->seconds;
    const int64_t margin = 2 + (within_day ? SHIFT_MAX / self->seconds : 0);
    int64_t start = INT64_MIN, end = INT64_MAX;
    const auto consider = [&](absl::Time instant) {
        const int64_t border = absl::ToUnixSeconds(instant);
        if (border <= time)
            start = std::max(start, border);
        else
            end = std::min(end, border);
    };
    for (int64_t index = near - margin; index <= near + margin; index++) {
        for (uint32_t shift = 0; shift < std::max(self->shifts.count, 1U); shift++) {
            const absl::TimeZone::TimeInfo found = zone.At(local_start(*self, index) + self->shifts.starts_s[shift]);
            consider(found.kind == found.SKIPPED ? found.trans : found.pre);
            if (found.kind == found.REPEATED && within_day)
                consider(found.post);
        }
    }
    const int64_t length = end - start;
    if (length == self->seconds && self->shifts.count <= 1) { // and so are the next steps, until the offset changes
        absl::TimeZone::CivilTransition change;
        int64_t last = start + 366 * DAY;
        if (zone.NextTransition(absl::FromUnixSeconds(start), &change))
            last = std::min(last, change.from - zone.At(absl::FromUnixSeconds(start)).cs + start - 1);
        end = std::max(end, last - (last - start) % length);
    }
    return {static_cast<uint64_t>(length) * SECOND, static_cast<uint64_t>(end) * SECOND};
}

} // namespace

bool calendar_parse_step(const char *text, step_length *out)
{
    if (strchr(text, ':') == nullptr)
        return step_length_parse(text, out);
    *out = {};
    out->ns = DAY * SECOND;
    for (text += strspn(text, ", "); *text != '\0'; text += strspn(text, ", ")) {
        const std::string time(text, strcspn(text, ", "));
        text += time.size();
        if (out->shifts.count == STEP_SHIFTS_MAX ||
            !time_of_day_parse(time.c_str(), &out->shifts.starts_s[out->shifts.count++]))
            return false;
    }
    return true;
}

bool calendar_init(calendar *self, const char *zone)
{
    time_zone found;
    static_assert(sizeof(found.name) == sizeof(self->zone));
    const bool exists = time_zone_find(zone, &found);
    *self = {};
    memcpy(self->zone, found.name, sizeof(self->zone));
    self->offset_s = found.offset_s;
    return exists;
}

const char *calendar_choose(step_length length, const char *zone, uint64_t origin_ns, step_options *out)
{
    calendar &self = out->calendar;
    if (zone == nullptr && length.months == 0 && !length.weeks && length.shifts.count == 0)
        return nullptr;
    if (length.shifts.count != 0 && origin_ns != 0)
        return "shifts name their own starts, so they take no origin";
    if (!calendar_init(&self, zone != nullptr ? zone : "UTC"))
        return "the time zone must be an offset such as +01:00, or a name such as Europe/Berlin from the package "
               "tzdata "
               "of the gateway's or the library's host";
    if (OFFSET_UNIT * SECOND % length.ns == 0 && self.offset_s % OFFSET_UNIT == 0)
        return nullptr;
    if (length.months > 1200 || length.ns > 36525 * DAY * SECOND)
        return "a step of a calendar must be at most 100 years";
    if (length.ns % (DAY * SECOND) != 0 && (DAY * SECOND % length.ns != 0 || length.ns % (60 * SECOND) != 0))
        return "with a time zone, a step must be whole days, or whole minutes that divide a day";
    self.shifts = length.shifts;
    self.months = length.months;
    self.seconds = length.months != 0 ? 0 : static_cast<int64_t>(length.ns / SECOND);
    self.origin_s = length.weeks ? 4 * DAY : 0;
    if (origin_ns != 0)
        self.origin_s = zone_of(self).At(absl::FromUnixSeconds(static_cast<int64_t>(origin_ns / SECOND))).cs - EPOCH;
    if (origin_ns % SECOND != 0)
        return "the origin of a calendar's steps must be a whole second";
    if (self.months != 0 && (EPOCH + self.origin_s).day() > 28)
        return "the origin of months must be on one of the days 1 to 28, in the time zone of the steps";
    out->find_run = find_run;
    return nullptr;
}

void calendar_format(const calendar *self, int64_t time_ns, char out[CALENDAR_TEXT_BYTES])
{
    const std::string text = absl::FormatTime(absl::RFC3339_full, absl::FromUnixNanos(time_ns), zone_of(*self));
    (void)snprintf(out, CALENDAR_TEXT_BYTES, "%s", text.c_str());
}
