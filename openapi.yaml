openapi: 3.1.0
info:
  title: Sluice
  version: "1"
  summary: A replicated, versioned, real-time object store that runs its users' code inside itself.
  description: |
    Objects are bytes with a content type, named by keys: UTF-8 paths of 1 to 1,024 bytes (`farm/cow2716`). Every write makes a new version; older ones stay
    readable by number or by time.

    **Keys** are percent-decoded once from the raw path; `%2F` is `/`. One leading slash is ignored; a trailing slash, an empty segment, `.`, `..` and control
    characters are refused. In a query a plus is a plus. A query parameter that is not known here, or given twice, is refused.

    **Times** are RFC 3339 with up to nine decimals and a zone, or decimal nanoseconds since 1970 (UTC). Answers give both: `time` and `time_ns`. Numbers that can
    pass 2^53 are strings.

    **Two clocks.** Each version has a platform time, given by the store, and an object time: the sensor's own, sent as `Sluice-Object-Time`, else the platform
    time. Object times may come late and out of order. With `clock=object` an object is shown at its version with the highest object time up to the one asked
    for, of several the highest version. How late a sensor may be is said by its pool (`lateness`): what comes later than that is marked `late` and left off the
    object clock, and is found by version and platform time. So an answer is final once the lateness has passed since the time asked for; until then, and in a
    pool without a lateness, it is what has come so far, with `Sluice-Closed: false`.

    *A camera whose frames arrive 300 ms late*: create its pool with `{"lateness": "500000000"}` (some room is wise), put each frame with the time of its
    exposure, and ask for a second ago: `GET /v1/objects/cams/gate?at=…&clock=object`. `Sluice-Closed: true` says that no frame still to come can be the one you
    want. Who can't wait asks for now, and asks again where it matters.

    **Errors** are `application/problem+json` (RFC 9457) with a stable `code` and a `detail` that says what to do. 412, 429 and 503 mean: certainly not applied.
    504 or a broken connection: perhaps applied; repeat with the same `Idempotency-Key`. Any path can answer 404 (there is nothing here), 405 with `Allow`,
    414 (target over 6 KiB) and 431 (headers over 8 KiB). HEAD is answered wherever GET is, streams excepted. Requests that are no HTTP at all, or
    whose target and headers pass 14 KiB together, are refused before this description applies, with a plain text.

    **Security.** Without tokens everything is allowed, and only from pages and under names that are this gateway's own: a foreign `Host` or `Origin` gets 403.
    With tokens each carries a role (`read`, `write`, `admin`) for a prefix.
servers:
  - url: http://127.0.0.1:8080
security:
  - {}
  - bearer: []
tags:
  - name: objects
  - name: watches
  - name: pools
  - name: lambdas
  - name: operation

paths:
  /v1/objects/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
      - $ref: "#/components/parameters/Timeout"
      - $ref: "#/components/parameters/After"
    get:
      tags: [objects]
      operationId: getObject
      summary: Reads a version of an object, the latest unless asked otherwise.
      parameters:
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Clock"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/Since"
        - $ref: "#/components/parameters/AcceptDatetime"
        - $ref: "#/components/parameters/Range"
        - $ref: "#/components/parameters/IfRange"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
        - $ref: "#/components/parameters/IfUnmodifiedSince"
      responses:
        "200":
          description: The value.
          headers: &object_headers
            ETag: {$ref: "#/components/headers/ETag"}
            Sluice-Version: {$ref: "#/components/headers/Version"}
            Sluice-Revision: {$ref: "#/components/headers/Revision"}
            Sluice-Time: {$ref: "#/components/headers/Time"}
            Sluice-Object-Time: {$ref: "#/components/headers/ObjectTime"}
            Sluice-Closed: {$ref: "#/components/headers/Closed"}
            Sluice-Since: {$ref: "#/components/headers/Since"}
            Last-Modified: {$ref: "#/components/headers/LastModified"}
            Memento-Datetime: {$ref: "#/components/headers/MementoDatetime"}
            Link: {$ref: "#/components/headers/Link"}
            Accept-Ranges: {schema: {const: bytes}}
            Cache-Control: {schema: {const: no-cache}}
          content:
            "*/*":
              schema: {description: "The bytes as they were put, with the content type they were put with; or, with `since`, a patch in one of the types of PATCH."}
        "206":
          description: The part of the value that Range asks for. A Range of several parts is answered with the whole, 200.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Sluice-Version: {$ref: "#/components/headers/Version"}
            Sluice-Revision: {$ref: "#/components/headers/Revision"}
            Sluice-Time: {$ref: "#/components/headers/Time"}
            Sluice-Object-Time: {$ref: "#/components/headers/ObjectTime"}
            Sluice-Closed: {$ref: "#/components/headers/Closed"}
            Last-Modified: {$ref: "#/components/headers/LastModified"}
            Memento-Datetime: {$ref: "#/components/headers/MementoDatetime"}
            Link: {$ref: "#/components/headers/Link"}
            Accept-Ranges: {schema: {const: bytes}}
            Cache-Control: {schema: {const: no-cache}}
            Content-Range: {$ref: "#/components/headers/ContentRange"}
          content:
            "*/*":
              schema: {description: The bytes of the range.}
        "304":
          description: The version is the one that the client has (If-None-Match, If-Modified-Since, since).
          headers: *object_headers
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "416": {$ref: "#/components/responses/RangeNotSatisfiable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    head:
      tags: [objects]
      operationId: headObject
      summary: What GET would say of the version, without its value.
      parameters:
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Clock"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/AcceptDatetime"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
        - $ref: "#/components/parameters/IfUnmodifiedSince"
      responses:
        "200": {description: The headers; Content-Length is the value's., headers: *object_headers}
        "304": {description: The version is the one that the client has., headers: *object_headers}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [objects]
      operationId: putObject
      summary: Writes a new version. In a trigger pool, dispatches an event.
      description: |
        In a pool of kind `trigger` nothing is stored: the event is handed to those who watch the key at this moment, streams and lambdas, at most once, and the
        answer is 202. It is at most 1 MiB long. Conditions are refused there (400), `ack` means nothing, and an `Idempotency-Key` is not remembered: a
        request that is repeated is another event.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
      requestBody:
        description: The value, at most 64 MiB. Its Content-Type is kept; absent, it is application/octet-stream.
        content:
          "*/*":
            schema: {description: Any bytes.}
      responses:
        "200":
          description: A further version.
          headers: &written_headers
            ETag: {$ref: "#/components/headers/ETag"}
            Sluice-Version: {$ref: "#/components/headers/Version"}
            Sluice-Revision: {$ref: "#/components/headers/Revision"}
            Sluice-Time: {$ref: "#/components/headers/Time"}
            Idempotency-Replayed: {$ref: "#/components/headers/IdempotencyReplayed"}
            traceparent: {$ref: "#/components/headers/Traceparent"}
          content: &written_content
            application/json:
              schema: {$ref: "#/components/schemas/Written"}
              example:
                key: farm/cow2716
                version: 3
                revision: 1207
                shard: 5
                size: 1024
                time: "2026-11-23T02:40:00.000000000Z"
                time_ns: "1795401600000000000"
                object_time: "2026-11-23T02:39:59.500000000Z"
                object_time_ns: "1795401599500000000"
        "201":
          description: The first version.
          headers: *written_headers
          content: *written_content
        "202": &dispatched
          description: The key lies in a trigger pool; the event was dispatched.
          headers: {Sluice-Time: {$ref: "#/components/headers/Time"}, traceparent: {$ref: "#/components/headers/Traceparent"}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Dispatched"}
              example: {key: bell/door, shard: 12, time: "2026-11-23T02:40:00.000000000Z", time_ns: "1795401600000000000"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    post:
      tags: [objects]
      operationId: triggerEvent
      summary: Dispatches an event in a trigger pool, as PUT does there, and is refused in any other.
      parameters:
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
      requestBody:
        description: The event's value, at most 1 MiB.
        content:
          "*/*":
            schema: {description: Any bytes.}
      responses:
        "202": *dispatched
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "405": {description: "The key lies in a pool that stores objects (`method_not_allowed`): put it.", headers: {Allow: {$ref: "#/components/headers/Allow"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    patch:
      tags: [objects]
      operationId: patchObject
      summary: Writes the version that a patch makes of the latest one.
      description: |
        The patch alone goes over the wire and into the log, so a small change of a large object costs little. The object keeps its content type. What
        kinds of patches a pool takes is part of its policy (`deltas`); by default the first three:

        - `application/merge-patch+json`: a JSON merge patch (RFC 7396), for documents of up to 4 MiB. Numbers and names that it does not touch stay as they
          were written, and members keep their order.
        - `application/vnd.sluice.append`: the body is appended to the value.
        - `application/zstd`: a zstd frame with the latest version as its prefix, as `zstd --patch-from=OLD NEW` writes it. Send it with `If-Match`.
        - `application/vnd.sluice.delta`: in the format of the lambda that the pool names as its delta codec. What that refuses is 422, in its own words.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
      requestBody:
        required: true
        content:
          application/merge-patch+json:
            schema: {description: Members to set; null removes one.}
            example: {collar: {battery: 71}, ill: null}
          application/vnd.sluice.append:
            schema: {description: Any bytes.}
          application/zstd:
            schema: {description: One whole frame that says how long its content is and has a checksum.}
          application/vnd.sluice.delta:
            schema: {description: Whatever the lambda's `apply` understands.}
      responses:
        "200":
          description: A further version.
          headers: *written_headers
          content: *written_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415":
          description: The pool takes no patches of this kind, or the store knows none.
          headers: {Accept-Patch: {description: "The kinds that the store knows.", schema: {type: string}}}
          content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [objects]
      operationId: deleteObject
      summary: Writes a tombstone. Older versions stay readable.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
      responses:
        "200":
          description: The tombstone's version.
          headers: *written_headers
          content: *written_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/objects:
    get:
      tags: [objects]
      operationId: listObjects
      summary: Keys in order over all shards; one cut for all pages.
      parameters:
        - {name: prefix, in: query, description: Plain bytes that keys begin with., schema: {type: string, maxLength: 1024}}
        - {name: delimiter, in: query, description: One printable ASCII character; keys that have it after the prefix are rolled up., schema: {type: string, minLength: 1, maxLength: 1}, example: /}
        - {name: limit, in: query, description: Objects and prefixes together., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/Clock"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page.
          headers:
            Sluice-Time: {$ref: "#/components/headers/CutTime"}
            Sluice-Closed: {$ref: "#/components/headers/Closed"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Listing"}
              example:
                objects:
                  - {key: farm/gate, version: 2, revision: 40, shard: 5, size: 4, content_type: text/plain, time: "2026-11-23T02:40:00.000000000Z", time_ns: "1795401600000000000", object_time: "2026-11-23T02:40:00.000000000Z", object_time_ns: "1795401600000000000"}
                prefixes: [farm/north/]
                at: "2026-11-23T02:41:00.000000000Z"
                at_ns: "1795401660000000000"
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/history/{key}:
    get:
      tags: [objects]
      operationId: getHistory
      summary: The versions of an object; with their values as a stream.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: from, in: query, description: "A time, inclusive; a number below 1,000,000,000 is a version. With clock=object times alone, and the versions come in the order of their object times, late ones left out.", schema: {type: string}}
        - {name: to, in: query, description: Likewise., schema: {type: string}}
        - $ref: "#/components/parameters/Clock"
        - {name: limit, in: query, description: "Versions of a page, or of the whole stream (default there: all).", schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: order, in: query, schema: {enum: [asc, desc], default: asc}}
        - $ref: "#/components/parameters/Cursor"
        - {name: data, in: query, description: "With values; needs Accept: multipart/mixed or application/x-ndjson.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, or the stream. A stream that breaks off without its end (last chunk; closing boundary) is not whole.
          headers: {Sluice-Closed: {$ref: "#/components/headers/Closed"}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
            application/x-ndjson:
              schema: {description: One version of the history a line., type: string}
            multipart/mixed:
              schema: {description: "One part a version, with Content-Type, Content-Length, ETag, Sluice-Version, Sluice-Revision, Sluice-Time, Sluice-Object-Time, and Sluice-Deleted: true for a tombstone.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/history:
    get:
      tags: [objects]
      operationId: getRange
      summary: What happened to all objects under a prefix, in the order of time over all shards.
      description: Versions and deletes by platform time, complete up to `to` (default now). Each version of a stream carries a cursor from which another request goes on.
      parameters:
        - {name: prefix, in: query, description: Plain bytes that keys begin with., schema: {type: string, maxLength: 1024}}
        - {name: from, in: query, description: "A time, inclusive; by default from where nothing is missing, which the answer tells.", schema: {type: string}}
        - {name: to, in: query, description: "A time, inclusive; by default now.", schema: {type: string}}
        - {name: limit, in: query, description: "Versions of a page, or of the whole stream (default there: all).", schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - $ref: "#/components/parameters/Cursor"
        - {name: data, in: query, description: "With values; needs Accept: multipart/mixed or application/x-ndjson.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, or the stream. A stream that breaks off without its end (last chunk; closing boundary) is not whole.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
            application/x-ndjson:
              schema: {description: "One version a line, with `cursor`.", type: string}
            multipart/mixed:
              schema: {description: "One part a version, as of one object's history, with Content-Location and Sluice-Cursor.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/backup:
    get:
      tags: [operation]
      operationId: backup
      summary: A backup of the whole store as one stream of checked blocks, for `sluice backup`.
      description: "`Sluice-Timeout` says for how long no shard may answer, not how long the backup may take; where it is absent, 60 s."
      parameters:
        - {name: at, in: query, description: As of which time (default now)., schema: {type: string}}
        - {name: history, in: query, description: "All versions that are kept, not only the newest of each object.", schema: {type: boolean, default: false}}
        - {name: since, in: query, description: What the end of the backup before says in `next`; only what came after it., schema: {type: string}}
        - {name: cursor, in: query, description: A mark of a stream that broke off; it goes on behind it., schema: {type: string}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The backup; whole if its last block says END.
          content:
            application/vnd.sluice.backup:
              schema: {description: docs/backup.md and core/base/backup.h have the format., type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/restore:
    post:
      tags: [operation]
      operationId: restore
      summary: Brings one block of a backup back, with version numbers and times; for `sluice restore`.
      description: Blocks come one after the other, in their order. Versions that are there already are passed over, so a block may be sent again.
      parameters:
        - {name: cut, in: query, description: "`cut_ns` of the backup's first block.", schema: {type: string}}
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: true
        content:
          application/vnd.sluice.backup:
            schema: {type: string}
      responses:
        "200":
          description: All versions of the block are there, durably.
          headers:
            Sluice-Time: {description: "A read that has it as `Sluice-After` sees them, through any gateway and at any replica.", schema: {$ref: "#/components/schemas/TimeText"}}
          content:
            application/json:
              schema: {type: object, required: [restored], properties: {restored: {type: boolean}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/snapshot:
    post:
      tags: [objects]
      operationId: snapshot
      summary: Several objects as of one instant, over all shards.
      parameters:
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/SnapshotRequest"}
            examples:
              cut:
                summary: Some objects as the store had them at one instant.
                value: {keys: [farm/gate, farm/barn], prefixes: [farm/north/], at: "2026-11-23T02:40:00Z"}
              cameras:
                summary: What all cameras saw at one instant, however late their frames came.
                value: {prefixes: [cams/], at: "2026-11-23T02:40:00Z", clock: object}
      responses:
        "200":
          description: One consistent cut.
          headers:
            Sluice-Time: {$ref: "#/components/headers/CutTime"}
            Sluice-Closed: {$ref: "#/components/headers/Closed"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Snapshot"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/batch:
    post:
      tags: [objects]
      operationId: batch
      summary: Several writes of one shard, all or none, at one revision.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Traceparent"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/BatchRequest"}
            example: {operations: [{op: put, key: farm/gate, data: b3Blbg==, content_type: text/plain, if_none_match: "*"}]}
      responses:
        "200":
          description: All were applied.
          headers:
            Sluice-Time: {$ref: "#/components/headers/Time"}
            Idempotency-Replayed: {$ref: "#/components/headers/IdempotencyReplayed"}
            traceparent: {$ref: "#/components/headers/Traceparent"}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Batch"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "409": {$ref: "#/components/responses/Conflict"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/watch:
    get:
      tags: [watches]
      operationId: watch
      summary: Changes as they become stable, as server-sent events. Say what to watch with exactly one of key, prefix, glob and regex.
      description: |
        `event: put` and `event: delete` carry the JSON of the version (with `data` in base64 where asked for; a value over 1 MiB has `truncated: true` and a `url`
        instead) and an `id`, the cursor after this event. `event: progress` comes at least once a second: `closed_ns` says up to which platform time everything was
        sent. The stream begins once the watch stands, so what is written after the status line is seen. `event: error` with a problem ends a stream that cannot go on.
        An event of a trigger pool is a `put` without `id`, `version` and `revision`: it can't be had again, and who has no room for it misses it
        (`sluice_triggers_missed_total` in the metrics).
        A client that falls behind is served from its cursor; one that reads nothing for 30 s is cut off and resumes with `Last-Event-ID`.
      parameters:
        - {name: key, in: query, schema: {type: string}}
        - {name: prefix, in: query, description: Plain bytes; empty for everything., schema: {type: string}}
        - {name: glob, in: query, description: "`*` within a segment, `**` across.", schema: {type: string}}
        - {name: regex, in: query, description: RE2; it matches the whole key., schema: {type: string}}
        - {name: from, in: query, description: "A cursor, or a time (RFC 3339, or nanoseconds since 1970): what came after it comes first. Without one the watch begins now.", schema: {type: string, maxLength: 512}}
        - {name: data, in: query, description: With values., schema: {type: boolean, default: false}}
        - {name: events, in: query, description: Only puts or only deletes; without it both come., schema: {type: string, enum: [put, delete]}}
        - {name: min_size, in: query, description: "Leaves out puts of smaller values. Like `max_size` and `content_type` it leaves deletes alone.", schema: {type: integer, format: int64, minimum: 0, maximum: 67108864}}
        - {name: max_size, in: query, description: Leaves out puts of larger values., schema: {type: integer, format: int64, minimum: 0, maximum: 67108864}}
        - {name: content_type, in: query, description: "Only puts of this media type, or of all of its kind (`image/*`); parameters and the case of letters don't count.", schema: {type: string, maxLength: 255}, example: image/jpeg}
        - {name: Last-Event-ID, in: header, description: "As `from`, and stronger: what browsers send when they connect again.", schema: {type: string, maxLength: 512}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
              example: "event: put\nid: b1.5-42\ndata: {\"key\":\"farm/gate\",\"version\":2}\n\n"
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/pools:
    get:
      tags: [pools]
      operationId: listPools
      summary: All pools and their policies.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The pools.
          content:
            application/json:
              schema:
                type: object
                required: [pools]
                properties:
                  pools: {type: array, items: {$ref: "#/components/schemas/Pool"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/pools/{prefix}:
    parameters:
      - {name: prefix, in: path, required: true, description: "The prefix of its keys, without a slash at its end; slashes in it are sent as %2F or as they are. The root is %2F.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [pools]
      operationId: getPool
      summary: A pool and its policy.
      responses:
        "200":
          description: The pool.
          content: &pool_content
            application/json:
              schema: {$ref: "#/components/schemas/Pool"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [pools]
      operationId: putPool
      summary: Creates a pool, or changes what may change of it (retention, lateness, deltas).
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Policy"}
            example: {kind: volatile, shards: 2, replicas: 3, retention: {count: 100}}
      responses:
        "200":
          description: The pool as it is now.
          content: *pool_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [pools]
      operationId: deletePool
      summary: Removes a pool. One with records needs force.
      parameters:
        - {name: force, in: query, schema: {type: boolean, default: false}}
      responses:
        "200": {description: It is gone., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/holds:
    get:
      tags: [pools]
      operationId: listHolds
      summary: The instants that retention keeps.
      responses:
        "200":
          description: The holds, by rising time.
          content: {application/json: {schema: {type: object, required: [holds], properties: {holds: {type: array, items: {$ref: "#/components/schemas/Hold"}}}}}}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    post:
      tags: [pools]
      operationId: createHold
      summary: Keeps an instant, as `PUT /v1/holds/{name}` does, with the name in the body.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string}, at: {description: Now where it is not given., type: [string, integer]}}}
            example: {name: audit, at: "2026-11-23T02:40:00Z"}
      responses:
        "201": {description: Every shard keeps it., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/holds/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [pools]
      operationId: getHold
      summary: One hold.
      responses:
        "200": {description: The hold., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [pools]
      operationId: putHold
      summary: Keeps an instant in all pools, whatever their retention says. A time of which something has gone already is 410.
      requestBody:
        required: false
        content:
          application/json:
            schema: {type: object, properties: {at: {description: Now where it is not given., type: [string, integer]}}}
            example: {at: "2026-11-23T02:40:00Z"}
      responses:
        "200": {description: Every shard keeps it., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [pools]
      operationId: deleteHold
      summary: Gives a hold up; what it alone kept goes.
      responses:
        "200": {description: It is gone., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambdas:
    parameters:
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: listLambdas
      summary: All lambdas.
      responses:
        "200":
          description: The lambdas.
          content:
            application/json:
              schema:
                type: object
                required: [lambdas]
                properties:
                  lambdas: {type: array, items: {$ref: "#/components/schemas/Lambda"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    post:
      tags: [lambdas]
      operationId: uploadLambda
      summary: Uploads a shared object, Python that imports sluice_lambda, or C that includes sluice_lambda.h, which nodes with allow-compiler compile; the store tries it in a throw-away process, then loads it wherever it runs.
      parameters:
        - {name: name, in: query, description: "The lambda's name. Required if the body is the file alone. Default: the manifest's name, or else the file name or the last part of the object's key, without .so, .py or .c.", schema: {$ref: "#/components/schemas/LambdaName"}}
      requestBody:
        required: true
        content:
          multipart/form-data:
            schema:
              type: object
              anyOf: [{required: [file]}, {required: [manifest]}]
              properties:
                file: {description: The shared object or the text., type: string, contentMediaType: application/octet-stream}
                manifest: {$ref: "#/components/schemas/Manifest"}
          application/json:
            schema: {description: A manifest that names an object., required: [object], allOf: [{$ref: "#/components/schemas/Manifest"}]}
          "*/*":
            schema: {description: "The file alone, with ?name=."}
      responses:
        "201":
          description: It runs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Lambda"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/lambdas/{name}:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: getLambda
      summary: State, watches, counters, errors.
      responses:
        "200":
          description: The lambda.
          content: &lambda_content
            application/json:
              schema: {$ref: "#/components/schemas/Lambda"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [lambdas]
      operationId: deleteLambda
      summary: Unloads it everywhere and stops its watches. Refused with 409 while a graph runs it, unless forced.
      parameters:
        - {name: force, in: query, description: "Even while graphs run it. The stages that were made of it go too, the others go on, and the state of those graphs becomes `missing` until they are applied again.", schema: {type: boolean, default: false}}
      responses:
        "200": {description: It is gone., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/config:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    put:
      tags: [lambdas]
      operationId: configureLambda
      summary: Gives the uploaded file another configuration, as its next version. It is tried first; the version before stays in service where it is refused.
      requestBody:
        required: true
        content:
          application/json:
            schema: {description: Given to the lambda's initialize., type: object}
            example: {watch: farm/*/photo}
      responses:
        "200": {description: It runs so., content: {application/json: {schema: {$ref: "#/components/schemas/Lambda"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/lambda-keys:
    get:
      tags: [lambdas]
      operationId: listLambdaKeys
      summary: Who may sign lambdas. While there is a key, an upload that none of them signed is refused with 422.
      responses:
        "200":
          description: The keys.
          content: {application/json: {schema: {type: object, required: [keys], properties: {keys: {type: array, items: {$ref: "#/components/schemas/LambdaKey"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambda-keys/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [lambdas]
      operationId: getLambdaKey
      summary: One key.
      responses:
        "200": {description: The key., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaKey"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [lambdas]
      operationId: putLambdaKey
      summary: Lets a key sign lambdas. The first one is refused with 409 while there is a lambda that it did not sign.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [public_key], properties: {public_key: {description: "Ed25519, in PEM; its first and last line may be left out.", type: string}}}
            example: {public_key: MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HA=}
      responses:
        "200": {description: It may sign., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaKey"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [lambdas]
      operationId: deleteLambdaKey
      summary: Lets a key sign no more. Refused with 409 while it is not the last one and a lambda is signed with it.
      responses:
        "200": {description: It is gone., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambdas/{name}/enable:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: enableLambda
      summary: Lets it run again. One that is kept for graphs alone needs a configuration first, which puts it to work.
      responses:
        "200": {description: Its state now., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/rollback:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: rollbackLambda
      summary: Puts the version before back to work, its file with the configuration that it had, as the next version. Once more brings back the one that was left.
      responses:
        "200": {description: The new version., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/canary:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: shareWithCanary
      summary: Gives the version on trial another share of the keys. Those that it has it keeps when the share is raised.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [share], additionalProperties: false, properties: {share: {$ref: "#/components/schemas/Share"}}}
            example: {share: 0.25}
      responses:
        "200": {description: Both versions now., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [lambdas]
      operationId: dropCanary
      summary: Ends the trial. The version in service has all keys again, and what the canary had not finished.
      responses:
        "200": {description: What is in service., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/promote:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: promoteCanary
      summary: Gives the version on trial all keys. The one before can be gone back to with a rollback.
      responses:
        "200": {description: What is in service., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/replay:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/ParkedKey"
      - $ref: "#/components/parameters/ParkedVersion"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: replayLambda
      summary: Has parked events handled again, by the lambda as it is now.
      description: >-
        Answers once that is certain to happen, whoever leads then. The run sees the store as it was at the event's time, and its effects happen exactly once. What fails again is parked
        again, with its new error. 409: it is being replayed already, or it came from a trigger pool, which stores nothing that could be handled again.
      responses:
        "200": {description: So many will be handled again., content: {application/json: {schema: {$ref: "#/components/schemas/ParkedCount"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/skip:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/ParkedKey"
      - $ref: "#/components/parameters/ParkedVersion"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: skipLambda
      summary: Takes parked events off the list, unhandled.
      description: >-
        409: it is being replayed.
      responses:
        "200": {description: So many were taken off., content: {application/json: {schema: {$ref: "#/components/schemas/ParkedCount"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/disable:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: disableLambda
      summary: Stops it; its place in the log is kept.
      responses:
        "200": {description: Its state now., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/log:
    get:
      tags: [lambdas]
      operationId: followLambdaLog
      summary: What it logs from now on, as server-sent events (type `log`, one line each).
      parameters:
        - $ref: "#/components/parameters/LambdaName"
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": {description: The stream., content: {text/event-stream: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/graphs:
    parameters:
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: listGraphs
      summary: All pipelines of lambdas.
      responses:
        "200":
          description: The graphs, each with the state of its stages.
          content: {application/json: {schema: {type: object, required: [graphs], properties: {graphs: {type: array, items: {$ref: "#/components/schemas/GraphState"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/graphs/{name}:
    parameters:
      - $ref: "#/components/parameters/GraphName"
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: getGraph
      summary: The document as it was put, and how its stages fare. It can be put again as it is.
      responses:
        "200": {description: The graph., content: {application/json: {schema: {$ref: "#/components/schemas/GraphState"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [lambdas]
      operationId: putGraph
      summary: Puts a pipeline of lambdas to work, or replaces it. All of it takes effect at once, or nothing does.
      description: >-
        Each stage is tried with its configuration first, as an upload is. Stages that the document leaves as they were run on undisturbed;
        one that changes goes on where it was; a new one begins with what is written from then on. A newer upload of a lambda comes in when the graph is put again.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Graph"}
      responses:
        "200": {description: It runs., content: {application/json: {schema: {$ref: "#/components/schemas/GraphState"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [lambdas]
      operationId: deleteGraph
      summary: Stops and removes all its stages. The lambdas that they were made of stay.
      responses:
        "200": {description: It is gone., content: {application/json: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster:
    get:
      tags: [operation]
      operationId: getCluster
      summary: Nodes, shards, leaders, frontiers, lag.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The cluster as it is.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, level, nodes, shards, map_group]
                properties:
                  cluster: {description: The cluster's identity., type: string}
                  level: {description: "What all nodes understand of each other; rises by itself once every node runs a release that understands more.", type: integer}
                  map_epoch: {type: integer}
                  map_leader: {type: integer}
                  map_group: {description: The shard that keeps the cluster map., $ref: "#/components/schemas/ShardState"}
                  nodes:
                    type: array
                    items:
                      type: object
                      required: [id, state, reachable, membership]
                      properties:
                        id: {$ref: "#/components/schemas/NodeId"}
                        state: {description: "silent: it is connected and does not answer; unreachable: it is not connected.", enum: [up, silent, unreachable]}
                        reachable: {type: boolean}
                        membership: {enum: [joining, up, draining, gone]}
                        levels: {description: "The lowest and the highest level that its release understands, as it registered last.", type: array, items: {type: integer}, minItems: 2, maxItems: 2}
                        addresses: {$ref: "#/components/schemas/NodeAddresses"}
                        storage:
                          type: object
                          properties:
                            state: {description: "full: this node is read-only until there is room. damaged: it leaves what it can't read to others, and begins anew once all others are whole.", enum: [ok, full, damaged]}
                            whole: {description: This node's replicas hold what they should, type: boolean}
                  shards: {type: array, items: {$ref: "#/components/schemas/ShardState"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes:
    post:
      tags: [operation]
      operationId: addNode
      summary: Declares a node, with a number of one's choice or the next free one. It is a member once its process has joined; then shards move to it.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                id: {$ref: "#/components/schemas/NodeId"}
                addresses: {$ref: "#/components/schemas/NodeAddresses"}
      responses:
        "201":
          description: It may join.
          content: &membership_content
            application/json:
              schema: {$ref: "#/components/schemas/Membership"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes/{id}:
    delete:
      tags: [operation]
      operationId: removeNode
      summary: Takes a node out of the cluster. What it holds moves to others first; its process can be stopped once its membership is `gone`.
      parameters:
        - $ref: "#/components/parameters/NodeId"
        - $ref: "#/components/parameters/Timeout"
        - {name: force, in: query, description: Even where that leaves fewer replicas than pools want., schema: {type: boolean, default: false}}
      responses:
        "200":
          description: It is on its way out, or has gone already.
          content: *membership_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes/{id}/replace:
    post:
      tags: [operation]
      operationId: replaceNode
      summary: Lets another node take every place of this one, which may be dead for good.
      parameters:
        - $ref: "#/components/parameters/NodeId"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                with: {$ref: "#/components/schemas/NodeId"}
                addresses: {$ref: "#/components/schemas/NodeAddresses"}
      responses:
        "200":
          description: The new one has the places; the data follow once it has joined.
          content: *membership_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/transfer:
    post:
      tags: [operation]
      operationId: transferLead
      summary: Moves the lead of one shard, or of all, to another member.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              minProperties: 1
              properties:
                shard: {description: Of this shard; 0 is the cluster map itself. Of all where it is left out., type: integer, minimum: 0}
                from: {$ref: "#/components/schemas/NodeId"}
                to: {$ref: "#/components/schemas/NodeId"}
      responses:
        "200":
          description: The shards whose leaders have begun to hand over; none where everything is so already, or `to` is no member of them.
          content:
            application/json:
              schema:
                type: object
                required: [shards]
                properties:
                  shards:
                    type: array
                    items:
                      type: object
                      required: [shard, from, to]
                      properties:
                        shard: {type: integer}
                        from: {type: integer}
                        to: {description: "0: any member.", type: integer}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /healthz:
    get:
      tags: [operation]
      operationId: getHealth
      summary: Does the gateway run?
      security: []
      responses:
        "200": {description: It does., content: {application/json: {schema: {type: object, required: [status], properties: {status: {const: ok}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}

  /readyz:
    get:
      tags: [operation]
      operationId: getReadiness
      summary: Can the gateway serve, that is, does it reach a majority of the nodes?
      security: []
      responses:
        "200": {description: It can., content: {application/json: {schema: {type: object, required: [status], properties: {status: {const: ready}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /metrics:
    get:
      tags: [operation]
      operationId: getMetrics
      summary: Figures of this gateway and of the nodes, as Prometheus text, of the lambdas, and how long events take through the graphs.
      description: |
        `sluice_node_…` are the nodes' own, by `node`: among them how many reads the cache answered, and how many went to the store. `sluice_lambda_…` are by `lambda` and `node`: how many events wait (`queued`), how far behind it is (`lag_seconds`), runs, failures, and what it counts itself (`sluice_lambda_count`, by `name`). `sluice_graph_seconds` is a histogram by `graph`, `vertex` and the `node` that counted. Each gateway tells the same of all three, so one of them is enough, and
        any token sees these names. They are missing while the cluster is not ready.
      responses:
        "200": {description: The figures., content: {text/plain: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}

  /openapi.yaml:
    get:
      tags: [operation]
      operationId: getInterface
      summary: This description.
      security: []
      responses:
        "200": {description: It., content: {application/yaml: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer}

  parameters:
    Key: {name: key, in: path, required: true, description: "The key. Slashes in it are sent as they are, or as %2F.", schema: {type: string, minLength: 1, maxLength: 1024}, example: farm/cow2716}
    LambdaName: {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/LambdaName"}, example: shapes}
    ParkedKey: {name: key, in: query, description: "The events of this key. Absent: all that are parked.", schema: {type: string, minLength: 1}, example: farm/cow1}
    ParkedVersion: {name: version, in: query, description: "With `key`: the event of this version alone.", schema: {type: integer, minimum: 1}}
    GraphName: {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 23}, example: dairy}
    NodeId: {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/NodeId"}, example: 3}
    Version: {name: version, in: query, description: This version., schema: {type: integer, minimum: 1}}
    At: {name: at, in: query, description: "As of this instant: the newest version whose platform time is not after it. Waits until the instant is closed.", schema: {$ref: "#/components/schemas/TimeText"}}
    Clock: {name: clock, in: query, description: "Which clock times speak of: the store's, or the sensors' own. With `object` and no time: what the sensors saw up to now. An answer by the object clock is not waited for: `Sluice-Closed` says whether it is final.", schema: {enum: [platform, object], default: platform}}
    Since: {name: since, in: query, description: "The version that the client has, as its ETag says it. Where a patch that leads from there to the version asked for is less than half as long as the value, it is the answer: in the format of the pool's delta codec, or `application/vnd.sluice.append` or `application/zstd` (`zstd -d --patch-from=OLD`). Else the value comes whole, without Sluice-Since.", schema: {type: string, pattern: "^([1-9][0-9]*[.])?[1-9][0-9]*$"}}
    Consistency: {name: consistency, in: query, description: "`stable` may be old, and is answered by any replica.", schema: {enum: [linearizable, stable], default: linearizable}}
    Cursor: {name: cursor, in: query, description: From the page before., schema: {type: string}}
    Ack: {name: ack, in: query, description: "When to answer: on stable storage of a quorum, or in its memory. The default is the pool's promise.", schema: {enum: [persisted, delivered]}}
    Timeout: {name: Sluice-Timeout, in: header, description: "`250ms`, `2s`; at most 60 s. It counts from the head of the request. Where it is absent, 5 s from the end of its body.", schema: {type: string, pattern: "^[0-9]+(\\.[0-9]{1,3})?(ms|s|m)$"}, example: 250ms}
    After: {name: Sluice-After, in: header, description: "Answer with nothing older than this, for example the Sluice-Time of an answer of another gateway.", schema: {$ref: "#/components/schemas/TimeText"}}
    AcceptDatetime: {name: Accept-Datetime, in: header, description: "As of the end of this second (RFC 7089).", schema: {type: string}, example: "Mon, 23 Nov 2026 02:40:00 GMT"}
    Range: {name: Range, in: header, description: "One range of bytes: `bytes=0-99`, `bytes=100-`, `bytes=-100`.", schema: {type: string}, example: bytes=0-99}
    IfRange: {name: If-Range, in: header, description: The range is meant for this version alone; of another one the whole is the answer., schema: {type: string}}
    IfMatch: {name: If-Match, in: header, description: "`*`, or entity tags of which one must be the latest version's.", schema: {type: string}, example: "\"3\""}
    IfNoneMatch: {name: If-None-Match, in: header, description: "`*`, or entity tags of which none may be the latest version's.", schema: {type: string}, example: "*"}
    IfModifiedSince: {name: If-Modified-Since, in: header, schema: {type: string}}
    IfUnmodifiedSince: {name: If-Unmodified-Since, in: header, schema: {type: string}}
    IdempotencyKey: {name: Idempotency-Key, in: header, description: "A repetition with the same key is applied once and answered like the first (kept for 15 minutes at least). The same key with another request is 422. With it, a condition is a single entity tag or `*`.", schema: {type: string, minLength: 1, maxLength: 255}}
    ObjectTime: {name: Sluice-Object-Time, in: header, description: The sensor's own time., schema: {$ref: "#/components/schemas/TimeText"}}
    Traceparent: {name: traceparent, in: header, description: "A W3C trace context. It is kept with the change and given to who watches, and what lambdas write because of it belongs to the same trace. One that is malformed, or given twice, is passed over. It is not kept, without an error, while a node is of a release that knows no traces, or behind a content type of more than 229 bytes.", schema: {type: string}, example: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01}

  headers:
    ETag: {description: "`\"VERSION\"`; in a later epoch of a volatile pool `\"EPOCH.VERSION\"`.", schema: {type: string, pattern: "^\"([0-9]+\\.)?[0-9]+\"$"}}
    Version: {schema: {type: integer}}
    Revision: {schema: {type: integer}}
    Time: {description: The version's platform time., schema: {type: string, format: date-time}}
    CutTime: {description: "The time of what is shown.", schema: {type: string, format: date-time}}
    ObjectTime: {description: "The version's object time, where it is another one.", schema: {type: string, format: date-time}}
    Closed: {description: "With clock=object: `true` where nothing that is still to come can change the answer.", schema: {enum: ["true", "false"]}}
    Since: {description: "The body is a patch of this version; its type is that of a PATCH.", schema: {type: integer}}
    LastModified: {schema: {type: string}}
    MementoDatetime: {description: "Where a version was asked for by number or time.", schema: {type: string}}
    Link: {description: "With Memento-Datetime: the object itself.", schema: {type: string}}
    ContentRange: {schema: {type: string}}
    RetryAfter: {description: Seconds., schema: {type: integer, minimum: 1}}
    Allow: {schema: {type: string}}
    IdempotencyReplayed: {description: This is the first answer again., schema: {const: "true"}}
    Traceparent: {description: "The trace context that is kept with the change, where the request came with one.", schema: {$ref: "#/components/schemas/Traceparent"}}

  responses:
    BadRequest: {description: "Malformed, or not offered.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}, example: {type: about:blank, title: the request is malformed, status: 400, code: invalid_argument, detail: the query parameter "foo" is not known here}}}}
    Unauthenticated: {description: A token is needed., headers: {WWW-Authenticate: {schema: {type: string}}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Forbidden: {description: "This token, or this Host or Origin, may not.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    NotFound: {description: "There is none (`not_found`), or it is deleted (`deleted`, with the tombstone's Sluice-Version).", headers: {Sluice-Version: {$ref: "#/components/headers/Version"}, Sluice-Time: {$ref: "#/components/headers/CutTime"}, Sluice-Closed: {$ref: "#/components/headers/Closed"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    TriggerPool: {description: "The key lies in a trigger pool, which stores nothing (`trigger_pool`).", headers: {Allow: {$ref: "#/components/headers/Allow"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Conflict: {description: "It conflicts with what is there; a batch over several shards lists each key's shard.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Gone: {description: "No longer kept (`gone`), or of an epoch that is lost (`epoch_lost`).", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    ConditionFailed: {description: "The condition does not hold; nothing was changed.", headers: {ETag: {$ref: "#/components/headers/ETag"}, Sluice-Version: {$ref: "#/components/headers/Version"}, Sluice-Time: {$ref: "#/components/headers/CutTime"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    TooLarge: {description: Larger than the limit that the detail names., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    UnsupportedMedia: {description: This content type is not understood here., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    RangeNotSatisfiable: {description: The range is malformed or lies outside of the value., headers: {Content-Range: {$ref: "#/components/headers/ContentRange"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Unprocessable: {description: "Well-formed but refused: an Idempotency-Key used for another request, a patch that does not fit the value, a lambda that does not load.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Busy: {description: "Too much is in flight. Certainly not applied.", headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Unavailable: {description: "No quorum can be reached. Certainly not applied.", headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Deadline: {description: "The deadline passed (`deadline_exceeded`), or nobody knows whether it was applied (`outcome_unknown`).", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    StorageFull: {description: "The disk is full; nothing was applied.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}

  schemas:
    NodeId: {description: A node's number., type: integer, minimum: 1, maximum: 63}
    NodeAddresses:
      description: Where the other nodes reach it; the node itself says so when it joins.
      type: array
      items: {type: string, maxLength: 255, pattern: "^(tcp|shm):"}
      examples: [["tcp:10.0.0.4:7000"]]
    ShardState:
      type: object
      required: [id, epoch, leader, moving, replicas]
      properties:
        id: {type: integer}
        pool: {type: string}
        epoch: {type: integer}
        leader: {description: "0: nobody.", type: integer}
        moving: {description: Its members are not yet what is wanted., type: boolean}
        stable: {type: string}
        replicas:
          type: array
          items:
            type: object
            required: [node, role, wanted]
            properties:
              node: {$ref: "#/components/schemas/NodeId"}
              role: {description: "leader, follower, candidate, learner or unreachable.", type: string}
              wanted: {description: By the cluster map., type: boolean}
              member: {description: Of the quorum, by the leader's log., type: boolean}
              learner: {description: Is fed and does not vote., type: boolean}
              stable: {type: string}
              last: {type: string}
              applied: {type: string}
              lag: {description: Entries that the leader has stable and it has not., type: integer}
    Membership:
      type: object
      required: [node, state, shards_moving]
      properties:
        node: {$ref: "#/components/schemas/NodeId"}
        state: {description: "joining: declared, its process has not come yet; up; draining: its replicas move away; gone: it holds nothing and can be stopped.", enum: [joining, up, draining, gone]}
        shards_moving: {description: Shards whose members are not yet what is wanted., type: integer}
        replaces: {$ref: "#/components/schemas/NodeId"}
    TimeText:
      description: RFC 3339 with up to nine decimals and a zone, or decimal nanoseconds since 1970 (UTC).
      type: string
      examples: ["2026-11-23T02:40:00.5Z", "1795401600500000000"]
    Time: {type: string, format: date-time, pattern: "^[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9]{2}:[0-9]{2}:[0-9]{2}\\.[0-9]{9}Z$"}
    Nanoseconds: {type: string, pattern: "^[0-9]+$"}
    Traceparent: {description: "W3C trace context: version, trace, parent, flags.", type: string, pattern: "^00-[0-9a-f]{32}-[0-9a-f]{16}-0[0-3]$"}
    Problem:
      type: object
      required: [type, title, status, code, detail]
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer}
        code: {description: Stable; for programs., enum: [invalid_argument, unauthenticated, forbidden, not_found, deleted, method_not_allowed, conflict, gone, epoch_lost, condition_failed, too_large, unsupported_media_type, range_not_satisfiable, unprocessable, idempotency_mismatch, busy, unavailable, deadline_exceeded, outcome_unknown, storage_full, trigger_pool, not_leader, stale_map, again, closed, corrupt, io_error, out_of_memory, version_unsupported, internal]}
        detail: {description: What to do., type: string}
        version: {description: Of the version that stands in the way., type: integer}
    Facts:
      type: object
      required: [key, version, revision, shard, size, time, time_ns]
      properties:
        key: {type: string}
        version: {type: integer, minimum: 1}
        epoch: {description: "Of the shard, where it is not the first.", type: integer, minimum: 2}
        revision: {type: integer, minimum: 1}
        shard: {type: integer}
        size: {type: integer, minimum: 0}
        content_type: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        object_time: {$ref: "#/components/schemas/Time"}
        object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        late: {description: "Its object time was older than the pool's lateness allows: it is not on the object clock.", const: true}
        traceparent: {$ref: "#/components/schemas/Traceparent", description: Of the write that made it; absent where that came without one.}
        deleted: {type: boolean}
        data: {description: Base64., type: string, contentEncoding: base64}
    Written:
      allOf: [{$ref: "#/components/schemas/Facts"}]
      required: [object_time, object_time_ns]
      properties:
        durable: {description: "Present where it is not (ack=delivered in a persistent pool): the numbers are provisional.", const: false}
    Dispatched:
      type: object
      required: [key, shard, time, time_ns]
      additionalProperties: false
      properties:
        key: {type: string}
        shard: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
    Listing:
      type: object
      required: [objects, prefixes, at, at_ns]
      properties:
        objects: {type: array, items: {$ref: "#/components/schemas/Facts", required: [content_type]}}
        prefixes: {type: array, items: {type: string}}
        at: {$ref: "#/components/schemas/Time"}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        closed: {description: "As Sluice-Closed.", type: boolean}
        cursor: {description: Of the next page; absent on the last., type: string}
        watch_cursor: {description: A watch from here misses nothing., type: string}
    History:
      type: object
      required: [versions]
      properties:
        versions: {type: array, items: {$ref: "#/components/schemas/Facts", required: [deleted]}}
        from: {description: "Of many objects: from here on nothing is missing.", type: string}
        from_ns: {type: string}
        cursor: {type: string}
        closed: {description: "As Sluice-Closed.", type: boolean}
    SnapshotRequest:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {type: string}, maxItems: 10000}
        prefixes: {type: array, items: {type: string}, maxItems: 10000}
        at: {$ref: "#/components/schemas/TimeText"}
        clock: {description: "Which clock `at` speaks of.", enum: [platform, object], default: platform}
    Snapshot:
      type: object
      required: [at, at_ns, objects, missing]
      properties:
        at: {$ref: "#/components/schemas/Time"}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        objects: {type: array, items: {$ref: "#/components/schemas/Facts", required: [data]}}
        missing: {type: array, items: {type: string}}
        closed: {description: "As Sluice-Closed.", type: boolean}
        watch_cursor: {type: string}
    BatchRequest:
      type: object
      required: [operations]
      additionalProperties: false
      properties:
        operations:
          type: array
          minItems: 1
          maxItems: 1024
          items:
            type: object
            required: [op, key]
            additionalProperties: false
            properties:
              op: {enum: [put, patch, delete]}
              key: {type: string}
              data: {description: Base64., type: string, contentEncoding: base64}
              content_type: {description: "Of a patch: how it is written, as with PATCH.", type: string}
              if_match: {description: "A version, an entity tag, or `*`.", type: [integer, string]}
              if_none_match: {const: "*"}
              object_time: {$ref: "#/components/schemas/TimeText"}
    Batch:
      type: object
      required: [revision, shard, time, time_ns, results]
      properties:
        revision: {type: integer}
        shard: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        durable: {const: false}
        results: {type: array, items: {$ref: "#/components/schemas/Facts"}}
    Policy:
      type: object
      properties:
        kind: {description: "persistent: on disks; volatile: in memory; trigger: events are dispatched and not stored, so retention, lateness and deltas are refused.", enum: [persistent, volatile, trigger]}
        shards: {type: integer, minimum: 1}
        replicas: {type: integer, minimum: 1, maximum: 7}
        affinity: {description: "A regular expression; keys whose first group (or whole match) is equal share a shard.", type: [string, "null"]}
        retention:
          type: object
          properties:
            count: {description: "So many versions of each object stay.", type: [string, integer]}
            age: {description: "A version goes once its successor is so old: nanoseconds, or a text such as 36h or 30d (ms, s, m, h, d).", type: [string, integer]}
            bytes: {description: "What versions that have a successor may take in the whole pool.", type: [string, integer]}
        lateness: {description: "How late a sensor's versions may come, in nanoseconds; 0: nothing is late, and nothing by the object clock is final. A change holds for what is written after it.", type: [string, integer], examples: ["500000000"]}
        deltas:
          description: What patches the pool takes, and how many may build on one another before a whole value is written again.
          type: object
          properties:
            codecs: {description: "Absent: all.", type: array, items: {enum: [append, merge, zstd]}}
            lambda: {description: "A lambda that is a delta codec: patches in its own format are taken too. It may be uploaded later.", type: string}
            chain: {type: integer, minimum: 1, maximum: 1024, default: 64}
    Pool:
      allOf: [{$ref: "#/components/schemas/Policy"}]
      type: object
      required: [prefix, kind]
      properties:
        prefix: {description: Empty for the root., type: string}
    Hold:
      type: object
      required: [name, at_ns, state]
      properties:
        name: {type: string}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        state: {description: "creating until every shard has said that all of that time is there", enum: [creating, live]}
    LambdaKey:
      type: object
      required: [name, public_key]
      properties:
        name: {type: string, maxLength: 64}
        public_key: {description: "Ed25519: what `openssl pkey -pubout` writes between its first and its last line.", type: string}
    LambdaName: {type: string, pattern: "^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,47}$"}
    Manifest:
      type: object
      properties:
        name: {$ref: "#/components/schemas/LambdaName"}
        object:
          description: "Take the code from this object instead of from a file. The lambda keeps a copy, so later changes to the object do not affect it. An object that is missing or has another hash is refused with 422."
          oneOf:
            - {description: The key; its latest version is taken., type: string}
            - type: object
              required: [key]
              additionalProperties: false
              properties:
                key: {type: string}
                version: {description: "Default: the latest.", type: [integer, string], minimum: 1, pattern: "^[0-9]+$"}
                sha256: {type: string, pattern: "^[0-9a-fA-F]{64}$"}
        config: {description: Given to the lambda's initialize.}
        placement: {description: "Which nodes run it. leader: the one that leads the shard of the object that changed. spread: one of those that hold the shard, by the object's key, so that all share the work; the leader makes the effects happen, once. all: each node that holds the shard calls it, with a cursor that does not outlive the node's process; it may read, log, count and trigger, but not put or remove.", type: string, examples: [leader, spread, all], default: leader}
        isolation: {description: "Where it runs. inprocess: in the node, for code that one trusts. process: in a process of its own that may crash, hang or leak and harms nobody else; no network, no programs, no files to write. Absent: inprocess where the nodes allow it, else process.", type: string, examples: [process, inprocess]}
        order: {description: "Which events wait for each other. key: those of a key, which are handled one at a time, as they came. shard: all of a shard, in the order of its revisions; an event that is tried again holds back those behind it. free: none, so that events of a key run side by side and may overtake each other. A canary has the order of the version in service.", type: string, examples: [key, shard, free], default: key}
        canary: {description: "On trial: this share of the keys is the new version's, and the others stay with the version in service, see /v1/lambdas/{name}/canary. While there is a canary, only the next one may be uploaded; any other upload, another configuration and a rollback are refused with 409.", allOf: [{$ref: "#/components/schemas/Share"}]}
        signature: {description: "Base64 of the Ed25519 signature over three lines, each with a newline at its end: sluice-lambda-1, the name, the file's SHA-256 in lower-case hexadecimal digits. Needed while the cluster has a key, see /v1/lambda-keys.", type: string, minLength: 88, maxLength: 88}
        enabled: {description: "false: it is kept for graphs and does not run by itself. It is loaded on trial, but not initialised, so that it needs no config.", type: boolean, default: true}
    Graph:
      description: Places, the lambdas that run there, and who writes where.
      type: object
      required: [vertices]
      properties:
        description: {type: string}
        vertices:
          type: array
          minItems: 1
          maxItems: 64
          items:
            type: object
            required: [name, prefix]
            properties:
              name: {type: string, pattern: "^[A-Za-z0-9_-]{1,23}$"}
              prefix: {description: What the keys there begin with. The lambda may watch nothing else., type: string}
              lambda: {description: "An uploaded lambda, which may run at many vertices; absent: nothing runs there.", type: string}
              config: {description: Given to the lambda's initialize., type: object}
              description: {type: string}
        edges:
          type: array
          maxItems: 256
          items:
            type: object
            required: [from, to]
            properties:
              from: {description: The vertex whose lambda writes., type: string}
              to: {description: The vertex below whose prefix it writes., type: string}
              loop: {description: "It may close a circle: the lambdas see to it that this ends.", type: boolean, default: false}
              description: {type: string}
      example:
        vertices:
          - {name: small, prefix: farm/, lambda: thumbnail, config: {watch: "farm/**", into: small}}
          - {name: shown, prefix: small/}
        edges: [{from: small, to: shown}]
    GraphState:
      allOf: [{$ref: "#/components/schemas/Graph"}]
      type: object
      required: [name, state, stages, times, flows]
      properties:
        name: {type: string}
        state: {description: "The worst of its stages'.", enum: [active, loading, failed, disabled, behind, missing]}
        stages:
          type: array
          items:
            type: object
            required: [vertex, name, version, state, events, run_ns, lag_ns]
            properties:
              vertex: {type: string}
              name: {description: The lambda as which it runs; GET /v1/lambdas/NAME has more of it., type: string}
              version: {description: "0: its lambda is missing.", type: integer}
              sha256: {type: string}
              state: {description: "As that of a lambda; missing: its lambda was removed by force, and `error` says how it gets one again.", enum: [active, loading, failed, disabled, behind, missing]}
              error: {type: [string, "null"]}
              events: {type: integer}
              runs: {type: integer}
              failures: {type: integer}
              parked: {type: integer}
              effects: {type: integer}
              queued: {type: integer}
              run_ns: {description: What its good runs took together., type: integer}
              lag_ns: {description: "For how long the oldest event that is not done has been there; 0: none waits.", type: integer}
        times:
          description: |
            How long events took from the first put of their pipeline: to a vertex with a lambda, until that had run and what it wrote was acknowledged; to one
            without, until what the graph's stages write there was. A vertex that no event has reached yet is not here.
          type: array
          items:
            type: object
            required: [vertex, count, p50_ns, p99_ns, nodes]
            properties:
              vertex: {type: string}
              count: {description: Events that got there., type: integer}
              p50_ns: {description: Half of them took no longer., type: integer}
              p99_ns: {description: 99 of 100 took no longer., type: integer}
              nodes:
                description: What each node has counted since it started.
                type: array
                items:
                  type: object
                  required: [node, sum_ns, buckets]
                  properties:
                    node: {type: integer}
                    sum_ns: {type: integer}
                    buckets: {description: "So many took up to 0.1 ms, then up to 0.2, 0.5, 1, 2, 5 ms and so on up to 1,000 s, then longer; zeros at the end are left out.", type: array, maxItems: 23, items: {type: integer}}
        flows:
          description: What went over each edge since the nodes started.
          type: array
          items:
            type: object
            required: [from, to, count, p50_ns, p99_ns, lag_ns]
            properties:
              from: {type: string}
              to: {type: string}
              count: {description: "Objects that the lambda at its beginning has put or removed below the prefix of its end, or triggered there.", type: integer}
              p50_ns: {description: "From the event at its beginning until what was written because of it was acknowledged at its end: half of them took no longer.", type: integer}
              p99_ns: {description: 99 of 100 took no longer., type: integer}
              lag_ns: {description: "For how long the oldest event at its end has been waiting, whoever wrote it: what comes over the edge now stands behind it. null: no lambda reads there.", type: [integer, "null"]}
    ParkedCount:
      type: object
      required: [name, events]
      properties:
        name: {type: string}
        events: {type: integer}
    Share: {description: "Of the keys, by a hash of their names: 0.05 is one in twenty.", type: number, exclusiveMinimum: 0, exclusiveMaximum: 1, example: 0.05}
    CanaryChange:
      type: object
      required: [name, version, canary]
      properties:
        name: {type: string}
        version: {description: In service., type: integer}
        canary: {description: On trial; null where nothing is., type: [object, "null"], required: [version, share], properties: {version: {type: integer}, share: {$ref: "#/components/schemas/Share"}}}
    Trial:
      description: "How one of two versions fares. Nodes count from when they loaded the canary."
      type: object
      required: [version, state, events, runs, failures, parked, run_ns, run_ns_mean, run_ns_max]
      properties:
        version: {type: integer}
        state: {type: string, enum: [active, loading, failed]}
        events: {description: That it was given., type: integer}
        runs: {type: integer}
        failures: {description: Of runs., type: integer}
        parked: {type: integer}
        run_ns: {description: What runs that did not fail took together., type: integer}
        run_ns_mean: {type: integer}
        run_ns_max: {type: integer}
        last_error: {description: Of a run that failed, or why it can't be loaded., type: string}
        share: {$ref: "#/components/schemas/Share"}
    Lambda:
      type: object
      required: [name, version, state]
      properties:
        name: {type: string}
        object: {description: "Only in the response to an upload from an object: the version that was read.", type: object, required: [key, version], properties: {key: {type: string}, version: {type: integer}}}
        version: {type: integer}
        sha256: {type: string}
        state: {description: "active; loading; failed; disabled; behind: it is too slow for what is written, retention waits for it no longer, and of the versions in between it sees what is left (`error` says how to help it).", enum: [active, loading, failed, disabled, behind]}
        canary: {description: "The next version, on trial with a share of the keys; absent without one.", allOf: [{$ref: "#/components/schemas/Trial"}]}
        beside_canary: {description: "The version in service, for comparison; absent without a canary.", allOf: [{$ref: "#/components/schemas/Trial"}]}
        signed_by: {description: The key that signed its file; absent where the cluster has no keys., type: string}
        skipped: {description: Revisions that retention passed before the lambda had seen them., type: integer}
        placement: {description: "Which nodes run it, see Manifest. With all, numbers are sums over all of them.", enum: [leader, spread, all]}
        order: {description: "Which events wait for each other, see Manifest.", enum: [key, shard, free]}
        nodes:
          description: What each node says of it.
          type: array
          items:
            type: object
            required: [node, state, runs]
            properties:
              node: {type: integer}
              state: {type: string, enum: [active, loading, failed, disabled, behind]}
              error: {description: Why it is not active there., type: [string, "null"]}
              runs: {description: "Since the node started, also those for shards that others lead. So do the lambda's other numbers stand here, each node's own.", type: integer}
        isolation: {description: Where it runs., enum: [inprocess, process]}
        deltas: {description: "What it can do as a delta codec, for pools that name it; absent where it is none.", enum: [apply, "apply, diff"]}
        parked: {description: "Events that are parked: it failed at them five times. Of all lambdas together 10,000 are counted, of one 1,000.", type: integer}
        parked_events:
          description: "With one lambda's status: the first 1,000 of them. Absent while a shard that may hold some does not answer; `parked` is then what the nodes have parked since they started."
          type: array
          items:
            type: object
            required: [key, version, shard, revision, error, at, at_ns, replaying]
            properties:
              key: {type: string}
              version: {description: "0: from a trigger pool.", type: integer}
              shard: {type: integer}
              revision: {type: integer}
              error: {description: What the last try said., type: string}
              traceparent: {$ref: "#/components/schemas/Traceparent"}
              at: {description: When it was parked, or its replay asked for., type: string, format: date-time}
              at_ns: {$ref: "#/components/schemas/Nanoseconds"}
              replaying: {description: It is about to be handled again., type: boolean}
        crashes: {description: Processes of its own that died while they handled an event., type: integer}
        crashed: {description: "How it, or its canary, has crashed a node whose process it ran in. It was disabled then, or the canary dropped. Absent where it has not, and once it is enabled again.", type: string}
        last_error: {description: "What went wrong last: why it is not active, or why a run failed, such as `killed by signal 11 (SIGSEGV) in the callback for farm/cow1 revision 17`.", type: [string, "null"]}
