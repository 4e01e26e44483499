// HTTP dates. Abseil takes the names of days and months from the locale, which the gateway never sets.
#include "gateway/text/parse_date.h"

#include <absl/time/time.h>

#include <cstdio>
#include <string>

namespace
{

constexpr const char *PREFERRED_FORM = "%a, %d %b %E4Y %H:%M:%S GMT";

} // namespace

bool parse_http_date(const char *text, int64_t *out_seconds)
{
    for (const char *form : {PREFERRED_FORM, "%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %E4Y"}) {
        absl::Time time;
        if (absl::ParseTime(form, text, &time, nullptr)) {
            *out_seconds = absl::ToUnixSeconds(time);
            return time != absl::InfiniteFuture() && time != absl::InfinitePast(); // Abseil has words for these
        }
    }
    return false;
}

void parse_http_date_format(int64_t seconds, char out[PARSE_HTTP_DATE_BYTES])
{
    const std::string text = absl::FormatTime(PREFERRED_FORM, absl::FromUnixSeconds(seconds), absl::UTCTimeZone());
    (void)snprintf(out, PARSE_HTTP_DATE_BYTES, "%s", text.c_str());
}
