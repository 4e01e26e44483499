/* Lambdas in C++17: sluice_lambda.h with closures, exceptions, typed objects, and queries over the store.
 *
 *     #include "api/sluice_lambda.hpp"
 *
 *     SLUICE_LAMBDA(config)
 *     {
 *         sluice::on_prefix("hello/", [](auto &event, auto &context) {
 *             context.put("greetings/" + event.key(), "Hello, " + event.text() + "!\n", "text/plain");
 *         });
 *     }
 *
 * An exception that leaves a closure is a failed run, tried again and then parked with its what(); one that leaves
 * SLUICE_LAMBDA refuses the upload in its words. None crosses into the store. What a closure captures lives until the
 * lambda is unloaded. Different keys run at the same time: closures are called as const, and what they share by pointer
 * needs a mutex or atomics. All that a run is given (objects, string_views, queries) is valid until its closure
 * returns.
 *
 * Build with `c++ -std=c++17 -shared -fPIC -fvisibility=hidden -fno-gnu-unique`: the last option lets the store unload
 * it. */
#ifndef SLUICE_LAMBDA_HPP
#define SLUICE_LAMBDA_HPP

#include <algorithm>
#include <charconv>
#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <new>
#include <optional>
#include <stdexcept>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "api/sluice_lambda.h"

namespace sluice
{

/* A point on the store's clock; times are compared and shifted as usual: event.time() - std::chrono::hours(1). */
using instant = std::chrono::time_point<std::chrono::system_clock, std::chrono::nanoseconds>;

/* A call of the store that failed, or a value that is not what it should be. */
class error : public std::runtime_error
{
  public:
    error(int code, const std::string &words) : std::runtime_error(words), code_(code) {}
    /* SLUICE_LAMBDA_… */
    int code() const noexcept { return code_; }

  private:
    int code_;
};

/* --- Types ----------------------------------------------------------------------------------------------------------
 */

/* How a type lies in the store. For one of your own:
 *
 *     template <> struct sluice::codec<reading> {
 *         static constexpr const char *type = "application/vnd.farm.reading"; // its name: the objects' Content-Type
 *         static std::string encode(const reading &value);
 *         static reading decode(std::string_view bytes); // throws for what is none
 *     };
 *
 * An object of another Content-Type is not of that type, unless a `static bool accepts(std::string_view type)` says so.
 * Strings and numbers have codecs: bytes as they are, and decimal text. */
template <class T, class = void> struct codec;

template <> struct codec<std::string> {
    static constexpr const char *type = "text/plain";
    static bool accepts(std::string_view) { return true; }
    static std::string_view encode(std::string_view value) { return value; }
    static std::string decode(std::string_view bytes) { return std::string(bytes); }
};

template <> struct codec<std::string_view> : codec<std::string> {
    static std::string_view decode(std::string_view bytes) { return bytes; }
};

template <class T> struct codec<T, std::enable_if_t<std::is_arithmetic_v<T> && !std::is_same_v<T, bool>>> {
    static constexpr const char *type = "text/plain";
    static bool accepts(std::string_view) { return true; }
    static std::string encode(T value)
    {
        char text[128];
        return std::string(text, std::to_chars(text, text + sizeof(text), value).ptr);
    }
    static T decode(std::string_view bytes)
    {
        while (!bytes.empty() && (bytes.back() == '\n' || bytes.back() == '\r' || bytes.back() == ' '))
            bytes.remove_suffix(1);
        T value{};
        auto [end, failure] = std::from_chars(bytes.data(), bytes.data() + bytes.size(), value);
        if (bytes.empty() || failure != std::errc{} || end != bytes.data() + bytes.size())
            throw error(SLUICE_LAMBDA_INVALID, "\"" + std::string(bytes.substr(0, 40)) + "\" is no number of its kind");
        return value;
    }
};

namespace detail
{

inline std::string_view media_type(std::string_view type)
{
    type = type.substr(0, type.find(';'));
    while (!type.empty() && type.back() == ' ')
        type.remove_suffix(1);
    return type;
}

inline char lower(char letter)
{
    return letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter + 32) : letter;
}

template <class T, class = void> struct accepts {
    static bool of(std::string_view type)
    {
        const std::string_view own = media_type(codec<T>::type), its = media_type(type);
        return std::equal(own.begin(), own.end(), its.begin(), its.end(),
                          [](char a, char b) { return lower(a) == lower(b); });
    }
};
template <class T> struct accepts<T, std::void_t<decltype(codec<T>::accepts(std::string_view()))>> {
    static bool of(std::string_view type) { return codec<T>::accepts(type); }
};

inline instant instant_of(uint64_t ns)
{
    return instant(std::chrono::nanoseconds(static_cast<std::chrono::nanoseconds::rep>(ns)));
}

inline uint64_t ns_of(instant when)
{
    const auto ns = when.time_since_epoch().count();
    return ns < 0 ? 0 : static_cast<uint64_t>(ns);
}

inline void check(int result, const char *call, const std::string &key)
{
    static constexpr const char *const reasons[] = {
        "",
        "not found",
        "refused: a bad key, time or content type, a value over 64 MiB, or too much for one run",
        "the store can't answer now",
        "the deadline has passed",
        "more than a run may hold in memory",
        "no longer kept",
        "the lambda's permissions do not allow it, or its placement is \"all\" and each replica would do it",
    };
    if (result == SLUICE_LAMBDA_MEMORY)
        throw std::bad_alloc();
    if (result != 0)
        throw error(result, std::string(call) + " " + key + ": " +
                                (result < 0 && result >= SLUICE_LAMBDA_FORBIDDEN ? reasons[-result] : "failed"));
}

/* What a query found in the store. Its values are read when somebody asks for one; who goes on to the next is given
 * several at once. */
class listing
{
  public:
    listing(const sluice_host *host, sluice_context *context, uint64_t at) : host_(host), context_(context), at_(at) {}

    static int add(void *arg, const sluice_lambda_object *object) noexcept
    {
        auto *self = static_cast<listing *>(arg);
        try {
            self->found_.push_back(*object);
            return 0;
        } catch (const std::bad_alloc &) {
            self->failed_ = true;
            return 1;
        }
    }
    void check_memory() const
    {
        if (failed_)
            throw std::bad_alloc();
    }
    size_t size() const { return found_.size(); }
    const sluice_lambda_object &operator[](size_t index) const { return found_[index]; }

    const sluice_lambda_object &read(size_t index)
    {
        sluice_lambda_object &wanted = found_[index];
        if (wanted.value != nullptr || wanted.size == 0)
            return wanted;
        window_ = index == next_ ? std::min(2 * window_, WINDOW_MAX) : 1;
        std::vector<const char *> keys;
        for (uint64_t bytes = 0; index + keys.size() < found_.size() && keys.size() < window_;) {
            const sluice_lambda_object &each = found_[index + keys.size()];
            bytes += each.size;
            if (bytes > BYTES_MAX && !keys.empty())
                break;
            keys.push_back(each.key);
        }
        next_ = filling_ = index;
        const std::string key = wanted.key;
        if (keys.size() > 1)
            check(host_->snapshot_at(context_, keys.data(), keys.size(), at_, fill, this), "reading", key);
        else
            check(host_->get_at(context_, key.c_str(), at_, &wanted), "reading", key);
        next_ = index + keys.size();
        if (wanted.value == nullptr && wanted.size > 0)
            throw error(SLUICE_LAMBDA_GONE, "reading " + key + ": no longer kept");
        return wanted;
    }

  private:
    static constexpr size_t WINDOW_MAX = 64;
    static constexpr uint64_t BYTES_MAX = 1 << 20;

    static int fill(void *arg, const sluice_lambda_object *object) noexcept
    {
        auto *self = static_cast<listing *>(arg);
        if (object->version != 0)
            self->found_[self->filling_] = *object;
        self->filling_++;
        return 0;
    }

    const sluice_host *host_;
    sluice_context *context_;
    uint64_t at_;
    std::vector<sluice_lambda_object> found_;
    size_t window_ = 1, next_ = 0, filling_ = 0;
    bool failed_ = false;
};

} // namespace detail

/* --- Objects --------------------------------------------------------------------------------------------------------
 */

/* One version of an object. */
class object
{
  public:
    explicit object(const sluice_lambda_object &raw) : raw_(raw) {}
    /* An object with its own copy of the key, content type and value. */
    static object copy_of(const sluice_lambda_object &raw, bool final = false)
    {
        object copy(raw);
        copy.final_ = final;
        const std::string_view value(static_cast<const char *>(raw.value), raw.value == nullptr ? 0 : raw.size);
        copy.own_ = std::make_shared<const texts>(texts{raw.key, raw.content_type, std::string(value)});
        copy.raw_.key = copy.own_->key.c_str();
        copy.raw_.content_type = copy.own_->content_type.c_str();
        copy.raw_.value = raw.value == nullptr ? nullptr : copy.own_->value.data();
        return copy;
    }
    object(detail::listing &from, size_t index) : raw_(from[index]), from_(&from), index_(index) {}

    std::string key() const { return raw_.key; }
    std::string content_type() const { return raw_.content_type; }
    /* The bytes in place; read from the store now if a query found the object. */
    std::string_view value() const
    {
        const sluice_lambda_object &whole = from_ == nullptr ? raw_ : from_->read(index_);
        return {static_cast<const char *>(whole.value), whole.value == nullptr ? 0 : whole.size};
    }
    std::string text() const { return std::string(value()); }
    uint64_t size() const { return raw_.size; }
    uint64_t version() const { return raw_.version; }
    uint64_t revision() const { return raw_.revision; }
    instant time() const { return detail::instant_of(raw_.time_ns); }
    instant object_time() const { return detail::instant_of(raw_.object_time_ns); }
    bool deleted() const { return raw_.deleted != 0; }
    /* Did a read by event time return it, with a result that no later write can change? */
    bool final() const { return final_; }
    const sluice_lambda_object &raw() const { return raw_; }

    template <class T> bool is() const { return !deleted() && detail::accepts<T>::of(raw_.content_type); }
    /* The value as a T; throws where it is none. */
    template <class T> T as() const
    {
        if (deleted())
            throw error(SLUICE_LAMBDA_NOT_FOUND, key() + " is deleted");
        if (!is<T>())
            throw error(SLUICE_LAMBDA_INVALID, key() + " is " + content_type() + ", not " + codec<T>::type);
        try {
            return codec<T>::decode(value());
        } catch (const std::runtime_error &wrong) {
            throw error(SLUICE_LAMBDA_INVALID, key() + " version " + std::to_string(version()) + ": " + wrong.what());
        }
    }

  private:
    struct texts {
        std::string key, content_type, value;
    };
    sluice_lambda_object raw_;
    std::shared_ptr<const texts> own_;
    detail::listing *from_ = nullptr;
    size_t index_ = 0;
    bool final_ = false;
};

/* An object whose value is a T: `record->member`, `*record`. Decoded when it is first looked at. */
template <class T> class record : public object
{
  public:
    using object::object;
    const T &operator*() const { return decoded(); }
    const T *operator->() const { return &decoded(); }

  private:
    const T &decoded() const
    {
        if (!value_)
            value_.emplace(this->template as<T>());
        return *value_;
    }
    mutable std::optional<T> value_;
};

/* What woke the closure. */
class event : public object
{
    friend class context;

  public:
    explicit event(const sluice_event &raw) : object(raw.object), event_(&raw), attempt_(raw.attempt)
    {
        if (raw.traceparent != nullptr) {
            traceparent_ = raw.traceparent;
            run_traceparent_ = raw.run_traceparent;
        }
        origin_ns_ = raw.origin_time_ns;
        origin_object_ns_ = raw.origin_object_time_ns;
        hops_ = raw.hops;
        if (raw.labels != nullptr)
            labels_ = raw.labels;
        arrived_ = raw.arrived != 0;
    }
    /* The same in every retry and replay, so the receiver of a call to the outside can drop duplicates. */
    std::string id() const
    {
        char text[SLUICE_EVENT_ID_BYTES];
        sluice_event_id(event_, text);
        return text;
    }
    /* 1, and more when an earlier run failed. */
    unsigned attempt() const { return attempt_; }
    /* This process may have missed the previous run of the key: reset what variables hold about it. */
    bool arrived() const { return arrived_; }
    /* W3C trace contexts, as the header `traceparent` has them: of the change, and of this run, which what it writes
     * carries on. Empty: the change came without one. */
    std::string_view traceparent() const { return traceparent_; }
    std::string_view run_traceparent() const { return run_traceparent_; }
    /* The two times of the write that started this event's pipeline, and the lambda runs since then. */
    instant origin_time() const { return instant(std::chrono::nanoseconds(origin_ns_)); }
    instant origin_object_time() const { return instant(std::chrono::nanoseconds(origin_object_ns_)); }
    uint64_t hops() const { return hops_; }
    /* All labels, as `name=value` lines, and the value of one. Both are valid until the closure returns. */
    std::string_view labels() const { return labels_; }
    std::optional<std::string_view> label(std::string_view name) const
    {
        for (std::string_view rest = labels_; !rest.empty();) {
            const std::string_view line = rest.substr(0, rest.find('\n'));
            if (line.find('=') == name.size() && line.substr(0, name.size()) == name)
                return line.substr(name.size() + 1);
            rest.remove_prefix(std::min(line.size() + 1, rest.size()));
        }
        return std::nullopt;
    }

  private:
    const sluice_event *event_;
    uint64_t origin_ns_ = 0, origin_object_ns_ = 0, hops_ = 0;
    unsigned attempt_;
    bool arrived_ = false;
    std::string_view traceparent_, run_traceparent_, labels_;
};

/* The events of one run, oldest first, for a closure that takes them instead of one event. The manifest's `batch` says
 * how many there can be. */
using batch = std::vector<event>;

/* --- Queries --------------------------------------------------------------------------------------------------------
 */

template <class Open> class query;
template <class Open> query<std::decay_t<Open>> make_query(Open &&open);

template <class K, class T> struct group {
    K key;
    std::vector<T> items;
    auto begin() const { return items.begin(); }
    auto end() const { return items.end(); }
    size_t size() const { return items.size(); }
};

/* A sequence that is worked out while it is gone through, by `for` or by one of the last functions below, and anew each
 * time. `Open` makes a function that gives the next item, or nothing at the end. */
template <class Open> class query
{
    using cursor = std::invoke_result_t<const Open &>;

  public:
    using value_type = typename std::invoke_result_t<cursor &>::value_type;

    struct sentinel {
    };
    class iterator
    {
      public:
        explicit iterator(cursor next) : next_(std::move(next)), item_(next_()) {}
        value_type &operator*() { return *item_; }
        value_type *operator->() { return &*item_; }
        iterator &operator++()
        {
            auto item = next_();
            if (item)
                item_.emplace(std::move(*item));
            else
                item_.reset();
            return *this;
        }
        bool operator!=(sentinel) const { return item_.has_value(); }

      private:
        cursor next_;
        std::optional<value_type> item_;
    };

    explicit query(Open open) : open_(std::move(open)) {}
    iterator begin() const { return iterator(open_()); }
    sentinel end() const { return {}; }

    /* Those for which keep(item) is true. */
    template <class F> auto where(F keep) const
    {
        return make_query([open = open_, keep] {
            return [next = open(), keep]() mutable {
                while (auto item = next())
                    if (std::invoke(keep, std::as_const(*item)))
                        return item;
                return std::optional<value_type>();
            };
        });
    }
    /* change(item) instead of each item. */
    template <class F> auto select(F change) const
    {
        using changed = std::decay_t<std::invoke_result_t<F &, const value_type &>>;
        return make_query([open = open_, change] {
            return [next = open(), change]() mutable -> std::optional<changed> {
                if (auto item = next())
                    return std::invoke(change, std::as_const(*item));
                return std::nullopt;
            };
        });
    }
    /* The first `count`. */
    auto take(size_t count) const
    {
        return make_query([open = open_, count] {
            return [next = open(), left = count]() mutable {
                return left == 0 ? std::optional<value_type>() : (left--, next());
            };
        });
    }
    /* By rising by(item); equal ones keep their order. */
    template <class F> auto order_by(F by) const
    {
        return materialised([by](std::vector<value_type> items) {
            using sorted = std::decay_t<std::invoke_result_t<const F &, const value_type &>>;
            std::vector<std::pair<sorted, size_t>> order;
            for (const auto &item : items)
                order.emplace_back(std::invoke(by, item), order.size());
            std::sort(order.begin(), order.end());
            std::vector<value_type> out;
            for (const auto &place : order)
                out.push_back(std::move(items[place.second]));
            return out;
        });
    }
    /* Groups of those with the same by(item), in the order of their first items. */
    template <class F> auto group_by(F by) const
    {
        return materialised([by](std::vector<value_type> items) {
            using shared = std::decay_t<std::invoke_result_t<const F &, const value_type &>>;
            std::map<shared, size_t> places;
            std::vector<group<shared, value_type>> groups;
            for (auto &item : items) {
                shared key = std::invoke(by, std::as_const(item));
                const auto [place, fresh] = places.try_emplace(key, groups.size());
                if (fresh)
                    groups.push_back({std::move(key), {}});
                groups[place->second].items.push_back(std::move(item));
            }
            return groups;
        });
    }

    std::vector<value_type> to_vector() const
    {
        std::vector<value_type> items;
        for (auto next = open_(); auto item = next();)
            items.push_back(std::move(*item));
        return items;
    }
    std::optional<value_type> first() const { return open_()(); }
    template <class T, class F> T fold(T total, F add) const
    {
        for (auto next = open_(); auto item = next();)
            total = std::invoke(add, std::move(total), std::as_const(*item));
        return total;
    }
    size_t count() const
    {
        return fold(size_t{0}, [](size_t total, const value_type &) { return total + 1; });
    }
    template <class F> bool any(F is) const { return where(is).first().has_value(); }
    template <class F> bool all(F is) const { return !any(std::not_fn(is)); }
    template <class F> auto sum(F of) const
    {
        using number = std::decay_t<std::invoke_result_t<F &, const value_type &>>;
        return fold(number{}, [&of](number total, const value_type &item) -> number {
            return static_cast<number>(total + std::invoke(of, item));
        });
    }
    /* Nothing for no items. */
    template <class F> std::optional<double> average(F of) const
    {
        size_t items = 0;
        const double total = sum([&](const value_type &item) {
            items++;
            return static_cast<double>(std::invoke(of, item));
        });
        return items == 0 ? std::nullopt : std::optional<double>(total / static_cast<double>(items));
    }

  private:
    /* All items at once, turned into others when the first of those is wanted. */
    template <class F> auto materialised(F turn) const
    {
        return make_query([self = *this, turn] {
            using items = std::invoke_result_t<const F &, std::vector<value_type>>;
            return [all = std::make_shared<items>(turn(self.to_vector())),
                    at = size_t{0}]() mutable -> std::optional<typename items::value_type> {
                return at == all->size() ? std::nullopt
                                         : std::optional<typename items::value_type>(std::move((*all)[at++]));
            };
        });
    }

    Open open_;
};

template <class Open> query<std::decay_t<Open>> make_query(Open &&open)
{
    return query<std::decay_t<Open>>(std::forward<Open>(open));
}

/* The items of a container that outlives the query: from(group.items).average(…). */
template <class T> auto from(const std::vector<T> &items)
{
    return make_query([&items] {
        return [&items, at = size_t{0}]() mutable {
            return at == items.size() ? std::optional<T>() : std::optional<T>(items[at++]);
        };
    });
}

namespace detail
{

inline bool last_read_final(const sluice_host *host, sluice_context *context)
{
    return host->last_read_final(context) != 0;
}

/* Opens a time query, which holds one page at a time. */
struct open_pages {
    const sluice_host *host;
    sluice_context *context;
    const char *call;
    std::string key;
    sluice_query wanted;

    struct state {
        const open_pages *open = nullptr;
        sluice_query_position position{};
        std::vector<object> page;
        size_t next = 0;
        bool more = true, failed = false;
    };
    static int add(void *arg, const sluice_lambda_object *found) noexcept
    {
        auto *self = static_cast<state *>(arg);
        try {
            self->page.push_back(object::copy_of(*found, self->open->final()));
        } catch (const std::bad_alloc &) {
            self->failed = true;
        }
        return self->failed;
    }
    bool final() const { return (wanted.flags & SLUICE_QUERY_EVENT_TIME) != 0 && last_read_final(host, context); }
    void fetch(state &into) const
    {
        sluice_query asked = wanted;
        asked.size = sizeof(asked);
        asked.key = key.c_str();
        asked.position = &into.position;
        into.open = this;
        into.page.clear();
        into.next = 0;
        const int result = host->query(context, &asked, add, &into);
        into.more = result == SLUICE_LAMBDA_MORE;
        if (into.failed || (!into.more && result != SLUICE_LAMBDA_NOT_FOUND))
            check(into.failed ? SLUICE_LAMBDA_MEMORY : result, call, key);
    }
    auto operator()() const
    {
        return [self = *this, at = std::make_shared<state>()]() -> std::optional<object> {
            while (at->next == at->page.size() && at->more)
                self.fetch(*at);
            return at->next == at->page.size() ? std::nullopt : std::optional<object>(std::move(at->page[at->next++]));
        };
    }
};

} // namespace detail

/* Versions with their values, deletions too, the oldest first. It holds one page in memory, and each object owns its
 * bytes: context.range("cams/a").by_event_time().since(start).until(end).count(). Bounds are inclusive. */
class range_query : public query<detail::open_pages>
{
  public:
    explicit range_query(detail::open_pages open) : query(open), open_(std::move(open)) {}
    range_query since(instant time) const { return with(&sluice_query::from_ns, detail::ns_of(time)); }
    range_query until(instant time) const
    {
        return with(&sluice_query::to_ns, std::max<uint64_t>(detail::ns_of(time), 1)); /* 0 would be no bound */
    }
    /* At most so many. Unlike take, it also keeps the store from sending more. */
    auto limit(uint64_t count) const { return with(&sluice_query::limit, count).take(count); }
    /* These two are for one key, not for a prefix. */
    range_query by_event_time() const { return flagged(open_.wanted.flags | SLUICE_QUERY_EVENT_TIME); }
    range_query descending() const { return flagged(open_.wanted.flags | SLUICE_QUERY_DESCENDING); }
    range_query without_values() const { return flagged(open_.wanted.flags & ~SLUICE_QUERY_VALUES); }

  private:
    template <class T> range_query with(T sluice_query::*field, T value) const
    {
        detail::open_pages changed = open_;
        changed.wanted.*field = value;
        return range_query(std::move(changed));
    }
    range_query flagged(uint32_t flags) const { return with(&sluice_query::flags, flags); }

    detail::open_pages open_;
};

/* --- A run ----------------------------------------------------------------------------------------------------------
 */

/* Options of a write. If a condition fails when the write is applied, the store skips that write alone. */
class options
{
  public:
    options &event_time(instant time) { return raw_.object_time_ns = detail::ns_of(time), *this; }
    options &if_version(uint64_t version) { return raw_.if_version = version, *this; }
    options &if_absent() { return raw_.flags |= SLUICE_LAMBDA_IF_ABSENT, *this; }
    /* Adds one label, or all of an event's. */
    options &label(std::string_view name, std::string_view value)
    {
        const std::string line = std::string(name) + '=' + std::string(value);
        if (line.find('=') != name.size() || line.find('\n') != line.npos || line.find('\0') != line.npos)
            throw error(SLUICE_LAMBDA_INVALID, "a label has no control characters, and its name no '='");
        return labels_ += line + '\n', *this;
    }
    options &labels_of(const event &source) { return labels_ += source.labels(), *this; }
    /* Borrows the labels. */
    sluice_lambda_write raw() const
    {
        sluice_lambda_write raw = raw_;
        raw.labels = labels_.empty() ? nullptr : labels_.c_str();
        return raw;
    }

  private:
    sluice_lambda_write raw_{};
    std::string labels_;
};

/* The lambda's durable state; see state_get in sluice_lambda.h. Values are bytes, or have a codec:
 *     context.state().put("count", context.state().get<long>("count").value_or(0) + 1); */
class state
{
  public:
    state(const sluice_host *host, sluice_context *raw) : host_(host), raw_(raw) {}
    template <class T = std::string_view> std::optional<T> get(const std::string &name) const
    {
        const void *value;
        uint64_t size;
        int result = host_->state_get(raw_, name.c_str(), &value, &size);
        if (result == SLUICE_LAMBDA_NOT_FOUND)
            return std::nullopt;
        detail::check(result, "state.get", name);
        const std::string_view bytes(static_cast<const char *>(value), size);
        if constexpr (std::is_same_v<T, std::string_view>)
            return bytes;
        else
            return codec<T>::decode(bytes);
    }
    template <class T> void put(const std::string &name, const T &value)
    {
        if constexpr (std::is_convertible_v<const T &, std::string_view>) {
            const std::string_view bytes = value;
            detail::check(host_->state_put(raw_, name.c_str(), bytes.data(), bytes.size()), "state.put", name);
        } else {
            put(name, std::string_view(codec<T>::encode(value)));
        }
    }
    void remove(const std::string &name)
    {
        detail::check(host_->state_remove(raw_, name.c_str()), "state.remove", name);
    }

  private:
    const sluice_host *host_;
    sluice_context *raw_;
};

/* An output buffer of `size()` elements, valid until the closure returns. Pass it to put, which does not copy it. */
template <class T = uint8_t> class buffer
{
    static_assert(std::is_trivially_copyable_v<T> && alignof(T) <= 16, "its elements are stored as they are");

  public:
    buffer(T *data, size_t size) : data_(data), size_(size) {}
    T *data() const { return data_; }
    size_t size() const { return size_; }
    T *begin() const { return data_; }
    T *end() const { return data_ + size_; }
    T &operator[](size_t index) const { return data_[index]; }
    operator std::string_view() const { return {reinterpret_cast<const char *>(data_), size_ * sizeof(T)}; }

  private:
    T *data_;
    size_t size_;
};

/* What a closure sees of the store. Reads answer as of the event's time; what is put, removed or triggered happens once
 * the closure has returned. All throw sluice::error where the store refuses. */
class context
{
    const sluice_event *named_ = nullptr; /* by for_event */

  public:
    context(const sluice_host *host, sluice_context *raw, uint64_t now) : host_(host), raw_(raw), now_(now) {}
    context(const context &) = delete;
    context &operator=(const context &) = delete;

    /* Nothing where there is none, or a deleted one. */
    std::optional<object> get(const std::string &key) const
    {
        sluice_lambda_object found;
        return there(host_->get(raw_, key.c_str(), &found), found, key);
    }
    std::optional<object> get_version(const std::string &key, uint64_t version) const
    {
        sluice_lambda_object found;
        return there(host_->get_version(raw_, key.c_str(), version, &found), found, key);
    }
    std::optional<object> get_at(const std::string &key, instant time) const
    {
        sluice_lambda_object found;
        return there(host_->get_at(raw_, key.c_str(), detail::ns_of(time), &found), found, key);
    }
    /* As a T: context.get<double>("farm/cow2716/temperature"). */
    template <class T> std::optional<T> get(const std::string &key) const { return typed<T>(get(key)); }
    template <class T> std::optional<T> get_at(const std::string &key, instant time) const
    {
        return typed<T>(get_at(key, time));
    }

  private:
    /* Lists when it is gone through. */
    template <class Item> struct open_prefix {
        const context *self;
        std::string prefix;
        uint64_t at;
        auto operator()() const
        {
            detail::listing &found = self->list(prefix, at);
            return [&found, index = size_t{0}]() mutable -> std::optional<Item> {
                while (index < found.size()) {
                    Item item(found, index++);
                    if (is_wanted(item))
                        return item;
                }
                return std::nullopt;
            };
        }
        static bool is_wanted(const object &) { return true; }
        template <class T> static bool is_wanted(const record<T> &item) { return item.template is<T>(); }
    };
    template <class Item> class prefix_query : public query<open_prefix<Item>>
    {
      public:
        explicit prefix_query(open_prefix<Item> open) : query<open_prefix<Item>>(open), open_(std::move(open)) {}
        /* As of this time, which is not after the event's. */
        prefix_query at(instant time) const { return prefix_query({open_.self, open_.prefix, detail::ns_of(time)}); }

      private:
        open_prefix<Item> open_;
    };

  public:
    /* The objects whose keys begin with `prefix`, in their order:
     *     context.from("farm/").at(event.time() - std::chrono::hours(1)).where(…).select(…).group_by(…)
     * With a type, those that are of it: for (const auto &cow : context.from<reading>("farm/")) cow->celsius … */
    prefix_query<object> from(std::string prefix) const
    {
        return prefix_query<object>({this, std::move(prefix), now_});
    }
    template <class T> prefix_query<record<T>> from(std::string prefix) const
    {
        return prefix_query<record<T>>({this, std::move(prefix), now_});
    }
    /* The newest versions of a key up to the event's time, the newest first, deletions too. */
    std::vector<object> history(const std::string &key, uint32_t limit) const
    {
        detail::listing &found = fresh(now_);
        detail::check(host_->history(raw_, key.c_str(), limit, 1, detail::listing::add, &found), "history of", key);
        found.check_memory();
        std::vector<object> out;
        for (size_t i = 0; i < found.size(); i++)
            out.emplace_back(found[i]);
        return out;
    }

    /* The version with the highest event time up to `time`. */
    std::optional<object> get_by_event_time(const std::string &key, instant time) const
    {
        return pages("get", key, SLUICE_QUERY_AT, SLUICE_QUERY_EVENT_TIME, detail::ns_of(time))()();
    }
    /* The same for each key below a prefix, in key order. */
    query<detail::open_pages> list_by_event_time(const std::string &prefix, instant time) const
    {
        const uint32_t flags = SLUICE_QUERY_EVENT_TIME | SLUICE_QUERY_PREFIX;
        return make_query(pages("listing", prefix, SLUICE_QUERY_AT, flags, detail::ns_of(time)));
    }
    /* Calls `work` for one event of a batch: its reads have that event's cut, and its writes that event's origin. */
    template <class F> void for_event(const event &which, F &&work)
    {
        if (host_->for_event(raw_, which.event_) != 0)
            throw error(SLUICE_LAMBDA_INVALID, "for_event: this run has no such event");
        struct restore {
            context &self;
            uint64_t now;
            const sluice_event *named;
            ~restore()
            {
                self.now_ = now;
                self.named_ = named;
                (void)self.host_->for_event(self.raw_, named);
            }
        } outer{*this, std::exchange(now_, which.event_->object.time_ns), std::exchange(named_, which.event_)};
        std::forward<F>(work)();
    }
    /* Was the last read by event time final? Unlike object::final, this also covers a read that found nothing. */
    bool last_read_final() const { return detail::last_read_final(host_, raw_); }
    /* Lets this run's listings and ranges leave out a pool whose past is lost, and corrupt values, instead of failing.
     */
    void allow_partial_reads() { detail::check(sluice_allow_partial_reads(host_, raw_), "allow_partial_reads", ""); }
    /* The pools whose lost past this run's listings and ranges have met. */
    std::vector<std::string> lost_pools() const
    {
        std::vector<std::string> pools;
        auto next = pages("lost_pools", "", SLUICE_QUERY_LOST_POOLS, 0, 0);
        next.wanted.flags = 0;
        for (const object &each : make_query(next))
            pools.emplace_back(each.key());
        return pools;
    }
    /* The version whose event time is nearest to `time`, and at most `tolerance` away. */
    std::optional<object> nearest(const std::string &key, instant time, std::chrono::nanoseconds tolerance) const
    {
        detail::check(tolerance.count() < 0 ? SLUICE_LAMBDA_INVALID : 0, "nearest", key);
        auto open = pages("nearest", key, SLUICE_QUERY_NEAREST, SLUICE_QUERY_EVENT_TIME, detail::ns_of(time));
        open.wanted.tolerance_ns = static_cast<uint64_t>(tolerance.count());
        return open()();
    }
    range_query range(const std::string &key) const
    {
        return range_query(pages("range", key, SLUICE_QUERY_RANGE, 0, 0));
    }
    range_query prefix_range(const std::string &prefix) const
    {
        return range_query(pages("range", prefix, SLUICE_QUERY_RANGE, SLUICE_QUERY_PREFIX, 0));
    }

    /* Fill all of it: it starts with zeros or with earlier output of this lambda. */
    template <class T = uint8_t> sluice::buffer<T> buffer(size_t count)
    {
        void *data = count > SIZE_MAX / sizeof(T) ? nullptr : host_->buffer(raw_, count * sizeof(T));
        if (data == nullptr)
            throw error(SLUICE_LAMBDA_MEMORY, "a buffer has at most 64 MiB, and all new values of a run 128 MiB");
        return {static_cast<T *>(data), count};
    }
    /* Bytes, with application/octet-stream unless told otherwise, or a value with a codec. */
    template <class T> void put(const std::string &key, const T &value, const char *content_type = nullptr)
    {
        write(host_->put, "put", key, value, content_type);
    }
    /* The same with an event time or a condition: context.put(key, value, sluice::options().if_absent()). */
    template <class T>
    void put(const std::string &key, const T &value, const options &with, const char *content_type = nullptr)
    {
        write(writer(with.raw()), "put", key, value, content_type);
    }
    /* `format` is SLUICE_LAMBDA_APPEND, _MERGE, _ZSTD or _CUSTOM. */
    void patch(const std::string &key, std::string_view patch, uint32_t format, const options &with = {})
    {
        sluice_lambda_write raw = with.raw();
        raw.patch = format;
        write(writer(raw), "patch", key, patch, nullptr);
    }
    void remove(const std::string &key, const options &with)
    {
        sluice_lambda_write raw = with.raw();
        raw.flags |= SLUICE_LAMBDA_REMOVE;
        write(writer(raw), "remove", key, std::string_view(), nullptr);
    }
    sluice::state state() { return {host_, raw_}; }
    /* Sets or moves the timer of this name and key (by default the event's); see on_timer. */
    void set_timer(const std::string &name, instant due, const std::optional<std::string> &key = std::nullopt)
    {
        const auto set = host_->timer_set;
        detail::check(set(raw_, name.c_str(), key ? key->c_str() : nullptr, detail::ns_of(due)), "set_timer", name);
    }
    /* The same, counted from the event's time. */
    void set_timer(const std::string &name, std::chrono::nanoseconds after,
                   const std::optional<std::string> &key = std::nullopt)
    {
        set_timer(name, detail::instant_of(now_) + after, key);
    }
    void cancel_timer(const std::string &name, const std::optional<std::string> &key = std::nullopt)
    {
        const auto cancel = host_->timer_cancel;
        detail::check(cancel(raw_, name.c_str(), key ? key->c_str() : nullptr), "cancel_timer", name);
    }
    void remove(const std::string &key) { detail::check(host_->remove(raw_, key.c_str()), "remove", key); }
    template <class T> void trigger(const std::string &key, const T &value, const char *content_type = nullptr)
    {
        write(host_->trigger, "trigger", key, value, content_type);
    }
    /* The same with labels or an event time. */
    template <class T>
    void trigger(const std::string &key, const T &value, const options &with, const char *content_type = nullptr)
    {
        sluice_lambda_write raw = with.raw();
        raw.flags |= SLUICE_LAMBDA_TRIGGER;
        write(writer(raw), "trigger", key, value, content_type);
    }

    /* One line of the lambda's log: texts and numbers, side by side. */
    template <class... Parts> void log(const Parts &...parts)
    {
        std::string line;
        (append(line, parts), ...);
        host_->log(raw_, "%s", line.c_str());
    }
    void count(const char *name, int64_t delta = 1) { host_->counter(raw_, name, delta); }

    const sluice_host *host() const { return host_; }
    sluice_context *raw() const { return raw_; }

  private:
    struct write_with {
        const sluice_host *host;
        sluice_lambda_write raw;
        int operator()(sluice_context *context, const char *key, const void *value, uint64_t size, const char *type)
        {
            raw.key = key;
            raw.value = value;
            raw.size = size;
            raw.content_type = type;
            return host->write(context, &raw);
        }
    };
    write_with writer(const sluice_lambda_write &raw) const { return {host_, raw}; }
    static std::optional<object> there(int result, const sluice_lambda_object &found, const std::string &key)
    {
        if (result == SLUICE_LAMBDA_NOT_FOUND)
            return std::nullopt;
        detail::check(result, "get", key);
        return object(found);
    }
    template <class T> static std::optional<T> typed(const std::optional<object> &found)
    {
        return found ? std::optional<T>(found->as<T>()) : std::nullopt;
    }
    template <class Call, class T>
    void write(Call call, const char *name, const std::string &key, const T &value, const char *type)
    {
        if constexpr (std::is_convertible_v<const T &, std::string_view>) {
            const std::string_view bytes = value;
            detail::check(call(raw_, key.c_str(), bytes.data(), bytes.size(), type), name, key);
        } else {
            const auto encoded = codec<T>::encode(value);
            const std::string_view bytes = encoded;
            detail::check(call(raw_, key.c_str(), bytes.data(), bytes.size(), type != nullptr ? type : codec<T>::type),
                          name, key);
        }
    }
    template <class T> static void append(std::string &line, const T &part)
    {
        if constexpr (std::is_convertible_v<const T &, std::string_view>)
            line += std::string_view(part);
        else
            line += codec<T>::encode(part);
    }
    detail::open_pages pages(const char *call, const std::string &key, uint32_t kind, uint32_t flags,
                             uint64_t time) const
    {
        sluice_query wanted{};
        wanted.kind = kind;
        wanted.flags = flags | SLUICE_QUERY_VALUES;
        wanted.time_ns = time;
        return {host_, raw_, call, key, wanted};
    }
    detail::listing &fresh(uint64_t at) const
    {
        return *listings_.emplace_back(std::make_unique<detail::listing>(host_, raw_, at));
    }
    detail::listing &list(const std::string &prefix, uint64_t at) const
    {
        detail::listing &found = fresh(at);
        detail::check(host_->list_at(raw_, prefix.c_str(), at, detail::listing::add, &found), "listing", prefix);
        found.check_memory();
        return found;
    }

    template <class T> friend class resource;
    const sluice_host *host_;
    sluice_context *raw_;
    uint64_t now_;
    mutable std::vector<std::unique_ptr<detail::listing>> listings_;
};

/* --- Closures -------------------------------------------------------------------------------------------------------
 */

namespace detail
{

struct closure {
    explicit closure(const sluice_host *host_) : host(host_) {}
    virtual ~closure() = default;
    const sluice_host *host;
};

/* Calls body(); what it throws becomes the run's result and words. */
template <class Body> int guard(const sluice_host *host, sluice_context *raw, const Body &body) noexcept
{
    try {
        body();
        return 0;
    } catch (const error &failure) {
        host->fail(raw, "%s", failure.what());
        return failure.code() == 0 ? 1 : failure.code();
    } catch (const std::bad_alloc &) {
        host->fail(raw, "no memory, or more than a run may hold");
        return SLUICE_LAMBDA_MEMORY;
    } catch (const std::exception &failure) {
        host->fail(raw, "%s", failure.what());
    } catch (...) {
        host->fail(raw, "it threw something that is no std::exception");
    }
    return 1;
}

template <class F> struct closure_of final : closure {
    closure_of(const sluice_host *host_, F function_) : closure(host_), function(std::move(function_)) {}

    static int call(sluice_context *raw, const sluice_event *woken_by, void *arg) noexcept
    {
        const auto *self = static_cast<const closure_of *>(static_cast<const closure *>(arg));
        return guard(self->host, raw, [&] {
            const sluice::event event(*woken_by);
            sluice::context context(self->host, raw, woken_by->object.time_ns);
            self->function(event, context);
        });
    }

    static int call_batch(sluice_context *raw, const sluice_event *const *woken_by, size_t count, void *arg) noexcept
    {
        const auto *self = static_cast<const closure_of *>(static_cast<const closure *>(arg));
        return guard(self->host, raw, [&] {
            sluice::batch events;
            for (size_t i = 0; i < count; i++)
                events.emplace_back(*woken_by[i]);
            sluice::context context(self->host, raw, woken_by[count - 1]->object.time_ns);
            self->function(std::as_const(events), context);
        });
    }

    F function;
};

/* Both functions of a delta codec; Diff is std::nullptr_t where it has none. */
template <class Apply, class Diff> struct deltas_of final : closure {
    deltas_of(const sluice_host *host_, Apply apply_, Diff diff_)
        : closure(host_), apply(std::move(apply_)), diff(std::move(diff_))
    {
    }

    /* One of the two, by its place in this class. */
    template <class F, F deltas_of::*function>
    static int call(sluice_context *raw, const sluice_delta *delta, void *arg) noexcept
    {
        const auto *self = static_cast<const deltas_of *>(static_cast<const closure *>(arg));
        return guard(self->host, raw, [&] {
            const auto &made =
                (self->*function)(bytes(delta->value, delta->value_size), bytes(delta->other, delta->other_size));
            const std::string_view given = made;
            if (int result = self->host->give(raw, given.data(), given.size()))
                throw error(result, "it made " + std::to_string(given.size()) + " bytes, more than an object may have");
        });
    }
    static std::string_view bytes(const void *data, uint64_t size) { return {static_cast<const char *>(data), size}; }

    Apply apply;
    Diff diff;
};

struct lambda {
    const sluice_host *host;
    std::vector<std::unique_ptr<closure>> closures;
};

/* The store has said why already. */
struct refused {
    int result;
};

/* Set while SLUICE_LAMBDA's block runs. Hidden: shared with no other lambda. */
[[gnu::visibility("hidden")]] inline thread_local lambda *beginning = nullptr;

template <class F> void watch(int kind, const std::string &pattern, F function)
{
    constexpr bool single = std::is_invocable_v<const F &, const event &, context &>;
    using given = std::conditional_t<single, event, batch>;
    static_assert(
        std::is_invocable_v<const F &, const given &, context &>,
        "a closure takes (const sluice::event &, sluice::context &), and is not mutable: keys run in parallel");
    static_assert(std::is_void_v<std::invoke_result_t<const F &, const given &, context &>>,
                  "a closure returns nothing; it fails by throwing");
    if (beginning == nullptr)
        throw error(SLUICE_LAMBDA_INVALID, "watches are registered in the block of SLUICE_LAMBDA");
    auto made = std::make_unique<closure_of<F>>(beginning->host, std::move(function));
    closure *const arg = made.get();
    beginning->closures.push_back(std::move(made));
    const sluice_host *host = beginning->host;
    int result = 0;
    if constexpr (single)
        result = host->watch(host, kind, pattern.c_str(), closure_of<F>::call, arg);
    else
        result = host->watch_batch(host, kind, pattern.c_str(), closure_of<F>::call_batch, arg);
    if (result != 0)
        throw refused{result};
}

template <class F>
constexpr bool codes = std::is_invocable_r_v<std::string_view, const F &, std::string_view, std::string_view>;

template <class Apply, class Diff> void deltas(Apply apply, Diff diff)
{
    using made_of = deltas_of<Apply, Diff>;
    constexpr bool one_way = std::is_null_pointer_v<Diff>;
    static_assert(codes<Apply> && (one_way || codes<Diff>),
                  "a delta codec's closures take two std::string_view, return a std::string, and are not mutable");
    if (beginning == nullptr)
        throw error(SLUICE_LAMBDA_INVALID, "a delta codec is registered in the block of SLUICE_LAMBDA");
    const sluice_host *const host = beginning->host;
    auto made = std::make_unique<made_of>(host, std::move(apply), std::move(diff));
    closure *const arg = made.get();
    beginning->closures.push_back(std::move(made));
    sluice_delta_function back = nullptr;
    if constexpr (!one_way)
        back = made_of::template call<Diff, &made_of::diff>;
    if (int result = host->deltas(host, made_of::template call<Apply, &made_of::apply>, back, arg))
        throw refused{result};
}

inline int initialize(const sluice_host *host, const char *config, void **state, void (*block)(const std::string &))
{
    int result = 1;
    try {
        if (host->size <= offsetof(sluice_host, for_event))
            throw std::runtime_error("this node is older than 0.7.0: upgrade it");
        auto made = std::make_unique<lambda>(lambda{host, {}});
        beginning = made.get();
        block(config);
        *state = made.release();
        result = 0;
    } catch (const refused &refusal) {
        result = refusal.result;
    } catch (const std::exception &failure) {
        host->error(host, "%s", failure.what());
    } catch (...) {
        host->error(host, "it threw something that is no std::exception");
    }
    beginning = nullptr;
    return result;
}

} // namespace detail

/* The folder of the lambda's bundle, for its data files. Call it in the block of SLUICE_LAMBDA. */
inline std::string directory()
{
    const sluice_host *host = detail::beginning == nullptr ? nullptr : detail::beginning->host;
    if (host == nullptr || host->directory == nullptr)
        throw error(SLUICE_LAMBDA_INVALID, "only a bundle has a directory, in the block of SLUICE_LAMBDA");
    return host->directory;
}

/* Within SLUICE_LAMBDA: calls function(event, context) for each stable change of the key, of those that begin with the
 * prefix, or that match the glob (`*` within a segment, `**` across) or the whole regular expression (RE2). */
template <class F> void on_key(const std::string &key, F function)
{
    detail::watch(SLUICE_KEY, key, std::move(function));
}
template <class F> void on_prefix(const std::string &prefix, F function)
{
    detail::watch(SLUICE_PREFIX, prefix, std::move(function));
}
template <class F> void on_glob(const std::string &glob, F function)
{
    detail::watch(SLUICE_GLOB, glob, std::move(function));
}
template <class F> void on_regex(const std::string &regex, F function)
{
    detail::watch(SLUICE_REGEX, regex, std::move(function));
}

/* --- Timers, windows and fan-in: registered within SLUICE_LAMBDA ----------------------------------------------------
 */

/* The event times of one key from start() up to, but not including, end(). */
class window : public event
{
  public:
    explicit window(const sluice_event &raw) : event(raw), start_(raw.window_start_ns), end_(raw.window_end_ns) {}
    instant start() const { return detail::instant_of(start_); }
    instant end() const { return detail::instant_of(end_); }
    /* In order of event time, without deletions. */
    auto versions(const context &from) const
    {
        return from.range(key())
            .by_event_time()
            .since(start())
            .until(detail::instant_of(end_ - 1))
            .where([](const object &each) { return !each.deleted(); });
    }

  private:
    uint64_t start_, end_;
};

/* The inputs of a fan-in, in the order of its prefixes. */
class inputs : public event
{
  public:
    explicit inputs(const sluice_event &raw) : event(raw)
    {
        for (uint64_t i = 0; i < raw.input_count; i++)
            each_.push_back(raw.inputs[i].version == 0 ? std::nullopt : std::optional<object>(raw.inputs[i]));
    }
    /* Nothing if it did not come in time. */
    const std::optional<object> &operator[](size_t index) const { return each_.at(index); }
    auto begin() const { return each_.begin(); }
    auto end() const { return each_.end(); }
    bool complete() const
    {
        return std::all_of(begin(), end(), [](const auto &each) { return each.has_value(); });
    }

  private:
    std::vector<std::optional<object>> each_;
};

/* The results that came in time, as pairs of a name and an object, in the order of their list. */
class listed_results : public event
{
  public:
    listed_results(const sluice_event &raw, size_t prefix_size) : event(raw), list_(raw.inputs[0])
    {
        for (const sluice_lambda_object *each = raw.inputs + 1; each < raw.inputs + raw.input_count; each++)
            if (each->version == 0)
                missing_.emplace_back(each->key + prefix_size);
            else
                each_.emplace_back(each->key + prefix_size, object(*each));
    }
    const object &list() const { return list_; }
    auto begin() const { return each_.begin(); }
    auto end() const { return each_.end(); }
    /* The names whose results did not come in time. */
    const std::vector<std::string> &missing() const { return missing_; }
    bool complete() const { return missing_.empty(); }

  private:
    object list_;
    std::vector<std::pair<std::string, object>> each_;
    std::vector<std::string> missing_;
};

namespace detail
{

template <class Event, class F> struct timed_of final : closure {
    timed_of(const sluice_host *host_, F function_) : closure(host_), function(std::move(function_)) {}

    static int call(sluice_context *raw, const sluice_event *woken_by, void *arg) noexcept
    {
        const auto *self = static_cast<const timed_of *>(static_cast<const closure *>(arg));
        return guard(self->host, raw, [&] {
            const Event first(*woken_by);
            sluice::context context(self->host, raw, woken_by->object.time_ns);
            self->function(first, context);
        });
    }

    F function;
};

/* `call` is the member of sluice_host that registers it, and `given` are its arguments before the callback. */
template <class Event, class F, class Call, class... Given> void timed(F function, Call call, Given... given)
{
    static_assert(std::is_void_v<std::invoke_result_t<const F &, const Event &, context &>>,
                  "a closure returns nothing; it fails by throwing");
    if (beginning == nullptr)
        throw error(SLUICE_LAMBDA_INVALID, "timers are registered in the block of SLUICE_LAMBDA");
    const sluice_host *const host = beginning->host;
    beginning->closures.push_back(std::make_unique<timed_of<Event, F>>(host, std::move(function)));
    if (int result = (host->*call)(host, given..., timed_of<Event, F>::call, beginning->closures.back().get()))
        throw refused{result};
}

inline uint64_t span_of(std::chrono::nanoseconds span)
{
    return static_cast<uint64_t>(span.count()); /* the store refuses what a negative one becomes */
}

} // namespace detail

/* Calls function(event, context) when a timer of this name is due; see context::set_timer. */
template <class F> void on_timer(const std::string &name, F function)
{
    detail::timed<event>(std::move(function), &sluice_host::on_timer, name.c_str());
}
/* Calls function(event, context) at each multiple of the period, once in the whole cluster. */
template <class F> void every(std::chrono::nanoseconds period, F function)
{
    detail::timed<event>(std::move(function), &sluice_host::every, detail::span_of(period));
}
/* Calls function(event, context) once a day at a local time, as in daily("06:00", "Europe/Berlin", f). */
template <class F> void daily(const std::string &time, const std::string &time_zone, F function)
{
    detail::timed<event>(std::move(function), &sluice_host::daily, time.c_str(), time_zone.c_str());
}
/* Calls function(window, context) once for each window of each key that has a version in it. With a step equal to the
 * size, windows are tumbling. `kind` says what the pattern is: SLUICE_KEY, _PREFIX, _GLOB or _REGEX. */
template <class F>
void on_window(const std::string &pattern, std::chrono::nanoseconds size, std::chrono::nanoseconds step, F function,
               int kind = SLUICE_PREFIX)
{
    detail::timed<window>(std::move(function), &sluice_host::on_window, kind, pattern.c_str(), detail::span_of(size),
                          detail::span_of(step));
}
/* Calls function(inputs, context) once for each origin: when it has caused a write below every prefix, or `timeout`
 * after the first of those writes. */
template <class F> void on_all(const std::vector<std::string> &prefixes, std::chrono::nanoseconds timeout, F function)
{
    std::vector<const char *> texts;
    for (const std::string &prefix : prefixes)
        texts.push_back(prefix.c_str());
    detail::timed<inputs>(std::move(function), &sluice_host::on_all, texts.data(), texts.size(),
                          detail::span_of(timeout));
}
/* Calls function(results, context) once for each list of names below `lists`: when the list's origin has caused a write
 * to `prefix` + NAME for every name, or `timeout` after the list. */
template <class F>
void on_results(const std::string &lists, const std::string &prefix, std::chrono::nanoseconds timeout, F function)
{
    static_assert(std::is_void_v<std::invoke_result_t<const F &, const listed_results &, context &>>,
                  "a closure returns nothing; it fails by throwing");
    auto named = [call = std::move(function), size = prefix.size() - (prefix[0] == '/')](const sluice_event &raw,
                                                                                         context &run) {
        const listed_results first(raw, size);
        call(first, run);
    };
    detail::timed<sluice_event>(std::move(named), &sluice_host::on_results, lists.c_str(), prefix.c_str(),
                                detail::span_of(timeout));
}

/* Within SLUICE_LAMBDA, once: makes the lambda a delta codec, for pools that name it. apply(value, patch) makes an
 * object's next value, diff(value, later) the patch that leads from one value to a later one: of std::string_view, as a
 * std::string or what else turns into a std::string_view. What one throws refuses the patch, and the client is told its
 * what(). They run in a process of their own, and know nothing of the store. */
template <class Apply> void deltas(Apply apply)
{
    detail::deltas(std::move(apply), nullptr);
}
template <class Apply, class Diff> void deltas(Apply apply, Diff diff)
{
    detail::deltas(std::move(apply), std::move(diff));
}

/* --- Resources: objects that are loaded once and used by many runs ----------------------------------------------- */

/* What a loader is given. Its value() is valid until the loader's result is destroyed. */
class load : public object
{
  public:
    load(const sluice_host *host, sluice_load &raw) : object(raw.object), host_(host), load_(raw) {}
    /* To load on: "cpu", or a name such as "cuda:0". */
    std::string device() const { return load_.device; }
    unsigned device_index() const { return load_.device_index; }
    /* Of a folder: where its files are, read-only, until the loader's result is destroyed. */
    std::string path() const
    {
        if (load_.path == nullptr)
            throw std::invalid_argument(std::string(load_.object.key) + " is not a folder, so it has no path");
        return load_.path;
    }
    /* How many threads the model should compute with. */
    unsigned threads() const { return load_.threads; }
    /* The memory that the result takes on the device, if that is not the object's size. */
    void charge(uint64_t bytes) { load_.bytes = bytes; }
    /* The loader has copied what it needs: value() is invalid from now on. */
    void release() { host_->unpin(std::exchange(load_.pin, nullptr)); }

  private:
    const sluice_host *host_;
    sluice_load &load_;
};

struct resource_options {
    std::string device = "cpu"; /* kinds or names, the preferred one first: "cuda,cpu" */
    bool exclusive = false;     /* runs do not share a result at the same time */
};

/* Copies refer to the same resource. */
template <class T> class resource
{
  public:
    resource(const sluice_host *host, std::string key, std::function<T(load &)> loader, resource_options options)
        : shared_(std::make_shared<shared>(host, std::move(key), std::move(loader), std::move(options)))
    {
    }
    /* What the loader made of the key's version at the run's cut; valid until the closure returns. Other runs use it at
     * the same time, unless the resource is exclusive. Throws if there is no such object, or the loader does. */
    T &get(const context &run) const { return get(run, nullptr); }
    T &get(const context &run, const std::string &key) const { return get(run, key.c_str()); }
    T &get(const context &run, const char *key) const
    {
        sluice_loaded out;
        if (int result = run.host_->resource(run.raw_, &shared_->raw, key, &out))
            throw error(result, out.error);
        return static_cast<instance *>(out.loaded)->value;
    }

  private:
    struct shared : std::enable_shared_from_this<shared> {
        shared(const sluice_host *host_, std::string key_, std::function<T(load &)> loader_, resource_options options_)
            : host(host_), key(std::move(key_)), loader(std::move(loader_)), options(std::move(options_))
        {
            raw.size = sizeof(raw);
            raw.flags = options.exclusive ? SLUICE_RESOURCE_EXCLUSIVE : 0;
            raw.key = key.empty() ? nullptr : key.c_str();
            raw.device = options.device.c_str();
            raw.load = call;
            raw.unload = [](void *loaded, void *) { delete static_cast<instance *>(loaded); };
            raw.closure = this;
        }
        const sluice_host *host;
        std::string key;
        std::function<T(load &)> loader;
        resource_options options;
        sluice_resource raw{};
    };
    struct instance {
        std::shared_ptr<shared> owner;
        T value;
    };

    static int call(sluice_load *raw, void *closure) noexcept
    {
        auto *self = static_cast<shared *>(closure);
        try {
            load given(self->host, *raw);
            raw->loaded = new instance{self->shared_from_this(), self->loader(given)};
            return 0;
        } catch (const std::exception &failure) {
            const std::string_view what = failure.what();
            raw->error[what.copy(raw->error, sizeof(raw->error) - 1)] = '\0';
        } catch (...) {
            return 2;
        }
        return 1;
    }

    std::shared_ptr<shared> shared_;
};

/* Within SLUICE_LAMBDA: a resource of what loader(sluice::load &) returns. With an empty key, each run names one. */
template <class F> auto make_resource(std::string key, F loader, resource_options options = {})
{
    if (detail::beginning == nullptr)
        throw error(SLUICE_LAMBDA_INVALID, "resources are declared in the block of SLUICE_LAMBDA");
    const sluice_host *host = detail::beginning->host;
    resource<std::invoke_result_t<const F &, load &>> made(host, key, std::move(loader), std::move(options));
    if (key.empty())
        return made;
    auto warm_up = [made](const event &, context &run) { (void)made.get(run); };
    using closure = detail::closure_of<decltype(warm_up)>;
    detail::beginning->closures.push_back(std::make_unique<closure>(host, std::move(warm_up)));
    /* An older store refuses it, and loads the key in the first run. */
    (void)host->watch(host, SLUICE_WARM_UP, key.c_str(), closure::call, detail::beginning->closures.back().get());
    return made;
}

} // namespace sluice

/* Once in a lambda, followed by a block that registers its watches; `config` is the manifest's, as JSON text. */
#define SLUICE_LAMBDA(config)                                                                                          \
    static void sluice_lambda_begin(const std::string &config);                                                        \
    const uint32_t sluice_lambda_abi = SLUICE_LAMBDA_ABI;                                                              \
    int sluice_lambda_initialize(const struct sluice_host *host, const char *config_json, void **state)                \
    {                                                                                                                  \
        return sluice::detail::initialize(host, config_json, state, sluice_lambda_begin);                              \
    }                                                                                                                  \
    void sluice_lambda_shutdown(void *state)                                                                           \
    {                                                                                                                  \
        delete static_cast<sluice::detail::lambda *>(state);                                                           \
    }                                                                                                                  \
    static void sluice_lambda_begin([[maybe_unused]] const std::string &config)

#endif
