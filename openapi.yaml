openapi: 3.1.0
info:
  title: Sluice
  version: "0.8.0"
  summary: A replicated, versioned, real-time object store that runs user code when objects change.
  description: |-
    An object is a value and a content type under a key: a UTF-8 path of 1 to 1,024 bytes, such as `farm/cow2716`. Every
    write creates a new version. Older versions stay readable by number and by time.

    **Keys** are percent-decoded once, so `%2F` is `/`. One leading slash is ignored. A trailing slash, an empty
    segment, `.`, `..` and control characters are refused. In a query, `+` is a literal plus. Unknown and repeated query
    parameters are refused, except that `label` can be repeated.

    **Times** are a date and time with a zone (`2026-11-23T02:40:00.5Z`, `2026-11-23 03:40+0100`), or Unix time: with a
    unit (`1795401600s`; also `ms`, `us`, `ns`), as decimal seconds, or as whole nanoseconds. A commit time that looks
    like seconds, milliseconds or microseconds without a unit is refused. Such an event time is read in the pool's
    `event_time_unit`; without one, it must be within a day of the present in one of those units. Responses give
    RFC 3339 and nanoseconds, as `time` and `time_ns`. Numbers that can exceed 2^53 are strings.

    **Two clocks.** Each version has a commit timestamp (*platform time*) and an event time (*object time*). A client
    sets the event time with `Sluice-Object-Time`; it defaults to the commit timestamp. With `clock=object`, a read
    returns the version with the highest event time up to the requested time, or the newest of several. Every version
    counts, whenever it arrives. A time is final (`Sluice-Closed: true`) once its pool's `lateness` has passed, and never
    in a pool without one. Only a late write, an import or a correction then changes the result.

    **Mirrors.** With `clock=source`, a get, listing or snapshot shows mirrored keys as of a commit timestamp at their
    sources. It waits until every mirror that it covers has passed `at`; the default is the latest instant that all have
    passed. 504 names a mirror that is behind, 410 means a gap or a time before the copied history, and 400 that no
    mirror writes the key or prefix. Other writes under a mirror's target prefix get 403.

    **Digests.** Any request body can have a `Content-Digest` or a `Content-MD5`. If the body differs, the response is
    400 and nothing is written.

    **Errors** are `application/problem+json` (RFC 9457), with a stable `code` and a message in `detail`. After 412, 429
    or 503, the write was not applied. After 504 or a broken connection it may have been, so retry with the same
    `Idempotency-Key`. Any path can return 404, 405 with `Allow`, or 431 (headers over 8 KiB).
    HEAD works wherever GET does, except for streams. A request that is not HTTP, or whose target and headers exceed 14
    KiB together, gets a plain-text error.

    **Security.** Without tokens, every request is allowed, except that a foreign `Host` or `Origin` gets 403. With
    tokens, each token has a role (`metrics`, `read`, `write` or `admin`) for a prefix. Any operation that needs a
    token can return 503 if the gateway cannot check a stored one.
servers:
  - url: http://127.0.0.1:8080
security:
  - {}
  - bearer: []
  - ticket: []
tags:
  - name: objects
  - name: watches
  - name: pools
  - name: alerts
    description: Alerts, and the rules that raise them.
  - name: inputs
  - name: mirrors
  - name: lambdas
  - name: tokens
  - name: operation
  - name: influxdb
  - name: prometheus

paths:
  /v1/objects/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
      - $ref: "#/components/parameters/Timeout"
      - $ref: "#/components/parameters/ProcessingTimeout"
      - $ref: "#/components/parameters/After"
    get:
      tags: [objects]
      operationId: getObject
      summary: Reads an object; by default its latest version.
      parameters:
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/AtClock"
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
            Sluice-Labels: {$ref: "#/components/headers/Labels"}
            Sluice-Since: {$ref: "#/components/headers/Since"}
            Last-Modified: {$ref: "#/components/headers/LastModified"}
            Memento-Datetime: {$ref: "#/components/headers/MementoDatetime"}
            Link: {$ref: "#/components/headers/Link"}
            Accept-Ranges: {schema: {const: bytes}}
            Cache-Control: {schema: {const: no-cache}}
            Content-Encoding: {description: The encoding that the value was put with., schema: {type: string}}
            Content-Security-Policy: {schema: {const: sandbox}}
          content:
            application/octet-stream:
              schema: {description: "The stored bytes with their content type, or with `since` a patch in one of the formats of PATCH.", type: string, format: binary}
            "*/*":
              schema: {description: The same with any other content type.}
        "206":
          description: The requested range. A request for several ranges gets the whole value, with status 200.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Sluice-Version: {$ref: "#/components/headers/Version"}
            Sluice-Revision: {$ref: "#/components/headers/Revision"}
            Sluice-Time: {$ref: "#/components/headers/Time"}
            Sluice-Object-Time: {$ref: "#/components/headers/ObjectTime"}
            Sluice-Closed: {$ref: "#/components/headers/Closed"}
            Sluice-Labels: {$ref: "#/components/headers/Labels"}
            Last-Modified: {$ref: "#/components/headers/LastModified"}
            Memento-Datetime: {$ref: "#/components/headers/MementoDatetime"}
            Link: {$ref: "#/components/headers/Link"}
            Accept-Ranges: {schema: {const: bytes}}
            Cache-Control: {schema: {const: no-cache}}
            Content-Encoding: {description: The encoding of the whole value., schema: {type: string}}
            Content-Security-Policy: {schema: {const: sandbox}}
            Content-Range: {$ref: "#/components/headers/ContentRange"}
          content:
            application/octet-stream:
              schema: {description: The bytes of the range., type: string, format: binary}
            "*/*":
              schema: {description: The same with any other content type.}
        "304":
          description: The client already has this version (If-None-Match, If-Modified-Since or `since`).
          headers: *object_headers
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "416": {$ref: "#/components/responses/RangeNotSatisfiable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    head:
      tags: [objects]
      operationId: headObject
      summary: Reads the metadata of a version without its value.
      parameters:
        - $ref: "#/components/parameters/Version"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/AtClock"
        - $ref: "#/components/parameters/Consistency"
        - $ref: "#/components/parameters/AcceptDatetime"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IfModifiedSince"
        - $ref: "#/components/parameters/IfUnmodifiedSince"
      responses:
        "200": {description: The headers of a GET. Content-Length is the size of the value., headers: *object_headers}
        "304": {description: The client already has this version., headers: *object_headers}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [objects]
      operationId: putObject
      summary: Writes a new version. In a trigger pool, dispatches an event.
      description: >-
        A trigger pool stores nothing. It delivers the event at most once to the current watchers and lambdas, and the
        response is 202. An event is at most 1 MiB. Conditions return 400, and `ack` and `Idempotency-Key` are ignored,
        so a retry is a second event.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
        - {name: upload, in: query, description: "Commit this upload: the value is its bytes up to `offset`, followed by the body. A repetition makes no second version.", schema: {type: string}}
        - $ref: "#/components/parameters/Offset"
        - name: copy
          in: query
          description: >-
            Copy the value of this key, which needs the read role; the body must be empty. The copy keeps the source's
            content type with its encoding, labels and event time, unless the request has that header. An empty
            Sluice-Labels means no labels. A missing source returns 404.
          schema: {type: string}
        - {name: copy_version, in: query, description: "With `copy`: the source's version as N or EPOCH.N, instead of the latest. One that is no longer kept returns 410.", schema: {type: string}}
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        description: >-
          The whole value, at most 16 GiB; over 64 MiB it needs a persistent pool. Content-Range returns 400. Its
          Content-Type is stored; the default is application/octet-stream.
          Its Content-Encoding is stored and returned, and the bytes are never decoded.
        content:
          application/octet-stream:
            schema: {description: Any bytes., type: string, format: binary}
          "*/*":
            schema: {description: The same with any other content type.}
      responses:
        "200":
          description: A new version was written.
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
          description: The first version was written.
          headers: *written_headers
          content: *written_content
        "202": &dispatched
          description: The key is in a trigger pool, and the event was dispatched.
          headers: {Sluice-Time: {$ref: "#/components/headers/Time"}, traceparent: {$ref: "#/components/headers/Traceparent"}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Dispatched"}
              example: {key: bell/door, shard: 12, time: "2026-11-23T02:40:00.000000000Z", time_ns: "1795401600000000000"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "412": {$ref: "#/components/responses/ConditionFailed"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    post:
      tags: [objects]
      operationId: triggerEvent
      summary: Dispatches an event in a trigger pool. Other pools refuse it.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        description: The event's value, at most 1 MiB.
        content:
          application/octet-stream:
            schema: {description: Any bytes., type: string, format: binary}
          "*/*":
            schema: {description: The same with any other content type.}
      responses:
        "202": *dispatched
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "405": {description: The key is not in a trigger pool (`method_not_allowed`). Use PUT., headers: {Allow: {$ref: "#/components/headers/Allow"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    patch:
      tags: [objects]
      operationId: patchObject
      summary: Applies a patch to the latest version, creating a new version.
      description: |-
        Only the patch is sent, so a small change to a large object is cheap. The object keeps its content type. The
        pool's `deltas` policy lists the accepted formats; by default these are the first three:

        - `application/merge-patch+json`: a JSON merge patch (RFC 7396), for documents of up to 4 MiB. The rest of the
          document stays unchanged, including numbers and member order.
        - `application/vnd.sluice.append`: the body is appended to the value. Only this format works on a value over
          64 MiB, and can make one.
        - `application/zstd`: the output of `zstd --patch-from=OLD NEW`, where OLD is the latest version. Send it with
          `If-Match`.
        - `application/vnd.sluice.delta`: a patch for the pool's delta codec. If the codec rejects it, the response is
          422 with the codec's message.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IfMatch"
        - $ref: "#/components/parameters/IfNoneMatch"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        required: true
        content:
          application/merge-patch+json:
            schema: {description: Members to set; null removes one.}
            example: {collar: {battery: 71}, ill: null}
          application/vnd.sluice.append:
            schema: {description: Any bytes.}
          application/zstd:
            schema: {description: One complete frame with a content size and a checksum.}
          application/vnd.sluice.delta:
            schema: {description: Input for the codec's `apply` function.}
      responses:
        "200":
          description: A new version was written.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415":
          description: The format is unknown, or the pool does not accept it.
          headers: {Accept-Patch: {description: The known patch formats., schema: {type: string}}}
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/uploads/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
    post:
      tags: [objects]
      operationId: createUpload
      summary: Begins a resumable upload, which a put of the same key commits.
      description: >-
        Any gateway can continue it. All operations on an upload need the `write` role for its key. It expires after an
        hour without new bytes. A volatile or trigger pool returns 413.
      parameters:
        - name: trial
          in: query
          description: >-
            Accept a key in a volatile pool, so that lambdas can try a value of up to 64 MiB. The
            upload itself is on disk until it is aborted or expires.
          schema: {type: boolean, default: false}
      responses:
        "201": {description: The upload., content: {application/json: {schema: {$ref: "#/components/schemas/Upload"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    get:
      tags: [objects]
      operationId: getUpload
      summary: Shows how many bytes an upload has stored.
      parameters:
        - &upload_id {name: upload, in: query, required: true, description: The ID of the upload., schema: {type: string}}
      responses:
        "200": {description: The upload., content: {application/json: {schema: {$ref: "#/components/schemas/Upload"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    patch:
      tags: [objects]
      operationId: appendToUpload
      summary: Stores bytes of an upload.
      description: >-
        The whole chunks of a body that breaks off are kept. A body that is not a multiple of `chunk_size` is the last.
        Bytes that are already stored may be sent again; different bytes, or a gap, return 409.
      parameters:
        - *upload_id
        - $ref: "#/components/parameters/Offset"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        content:
          application/octet-stream:
            schema: {description: The value from `offset` on., type: string, format: binary}
          "*/*":
            schema: {description: The same with any other content type.}
      responses:
        "200": {description: The body is stored., content: {application/json: {schema: {$ref: "#/components/schemas/Upload"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    put:
      tags: [objects]
      operationId: tryUpload
      summary: Lets the lambdas that declare the key as a resource load a complete upload before it is committed.
      description: Repeat it at least every 10 seconds. The results are in each lambda's `nodes[].resources`.
      parameters:
        - *upload_id
        - {name: step, in: query, required: true, description: "`hold`: only new versions of lambdas load it, and they do not take over until the end. `try`: the versions that serve load it too. `end`: it has been committed or given up.", schema: {type: string, enum: [hold, try, end]}}
        - {name: content_type, in: query, description: That the object will have., schema: {type: string, maxLength: 255, default: application/octet-stream}}
      responses:
        "200":
          description: The nodes have been told.
          content:
            application/json:
              schema:
                type: object
                required: [upload, nodes]
                properties:
                  upload: {type: string}
                  nodes: {description: How many have responded., type: integer}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [objects]
      operationId: abortUpload
      summary: Aborts an upload that has not been committed.
      parameters:
        - *upload_id
      responses:
        "200": {description: Its chunks will be deleted., content: {application/json: {schema: {$ref: "#/components/schemas/Upload"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/objects:
    get:
      tags: [objects]
      operationId: listObjects
      summary: Lists objects in key order. All pages show one consistent cut.
      parameters:
        - {name: prefix, in: query, description: Only keys that start with these bytes., schema: {type: string, maxLength: 1024}}
        - {name: gaps, in: query, description: "If a pool below the prefix no longer has that time, name it in `gaps` and list the others, instead of 410. If the first page read the present by commit time, that pool is listed too, at a later time.", schema: {type: boolean, default: false}}
        - {name: deleted, in: query, description: "Also list deleted and expired keys, as tombstones with `deleted: true`, until retention removes those. Not with `clock=source`.", schema: {type: boolean, default: false}}
        - {name: delimiter, in: query, description: One printable ASCII character. Keys that contain it after the prefix are grouped into `prefixes`., schema: {type: string, minLength: 1, maxLength: 1}, example: /}
        - {name: start_after, in: query, description: "Only keys and groups that sort after this text, bytewise. A group that contains it is left out, so the last key or group of a page gives the next page. `cursor` takes precedence.", schema: {type: string, maxLength: 1024}}
        - {name: limit, in: query, description: Maximum number of objects and prefixes together., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/At"
        - $ref: "#/components/parameters/AtClock"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/Label"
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/delete-prefix:
    post:
      tags: [objects]
      operationId: deletePrefix
      summary: Takes one step of deleting all objects under a prefix.
      description: Deletes the next keys in key order, in all pools, each by itself. Repeat it with `after` set to `next` while `more` is true. Any step may be repeated. A step that meets an error after it has deleted a key still succeeds, and the next step tries the failed keys again.
      parameters:
        - {name: prefix, in: query, required: true, description: The keys start with these bytes. It must not be empty or `/`., schema: {type: string, minLength: 1, maxLength: 1024}, example: farm/monday/}
        - {name: after, in: query, description: Only keys after this one., schema: {type: string, maxLength: 1024}}
        - {name: limit, in: query, description: Maximum number of keys of this step., schema: {type: integer, minimum: 1, maximum: 1000, default: 1000}}
        - {name: dry_run, in: query, description: "Delete nothing, and name the keys that would be deleted.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: What this step did.
          content:
            application/json:
              schema:
                type: object
                required: [deleted, changed, more]
                properties:
                  deleted: {type: array, items: {type: string}}
                  changed: {description: "Keys that were written after the step listed them, and that it did not delete.", type: array, items: {type: string}}
                  more: {type: boolean}
                  next: {description: "With `more`, the `after` of the next step; absent if that starts at the first key.", type: string}
              example: {deleted: [farm/monday/1, farm/monday/2], changed: [], more: true, next: farm/monday/2}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/history/{key}:
    get:
      tags: [objects]
      operationId: getHistory
      summary: Lists the versions of an object, or streams them with their values.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: from, in: query, description: "Inclusive start: a time, or a version if it is a number below 1,000,000,000. With `clock=object` it must be a time; versions are then in event-time order.", schema: {type: string}}
        - {name: to, in: query, description: "Inclusive end, in the same form as `from`.", schema: {type: string}}
        - $ref: "#/components/parameters/Clock"
        - {name: limit, in: query, description: "Maximum number of versions. Without it, a page has up to 1,000 and a stream has no limit.", schema: {type: integer, minimum: 1, maximum: 10000}}
        - {name: order, in: query, schema: {enum: [asc, desc], default: asc}}
        - {name: step, in: query, description: "Subsample: send only the versions that are current at `from`, `from` + `step`, and so on up to `to`, each once. The first can be older than `from`. In nanoseconds. Needs a stream, and both bounds as times; excludes `order=desc` and `cursor`.", schema: {type: integer, format: int64, minimum: 1}}
        - {name: known, in: query, description: "With `clock=object`, show the readings as they were known at this commit timestamp, before later writes and corrections. Repeat it with a cursor.", schema: {type: string}}
        - {name: versions, in: query, description: "Send only these versions and ranges, such as `1,5,10-20`, in this order. Each range is read as with `from` and `to`. Needs a stream; excludes `from`, `to`, `step`, `clock=object`, `order=desc` and `cursor`.", schema: {type: string, pattern: "^[0-9]+(-[0-9]+)?(,[0-9]+(-[0-9]+)?)*$"}}
        - $ref: "#/components/parameters/Cursor"
        - {name: data, in: query, description: "Include the values. Requires `Accept: multipart/mixed` or `application/x-ndjson`.", schema: {type: boolean, default: false}}
        - {name: truncate, in: query, description: "Leave out values over 64 MiB. Without it, a stream of values that reaches one gets 413, or breaks off if it has begun.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/Label"
      responses:
        "200":
          description: A page or a stream. A stream without its last chunk or closing boundary is incomplete.
          headers: {Sluice-Closed: {$ref: "#/components/headers/Closed"}}
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
            application/x-ndjson:
              schema: {description: "One version per line. A value over 64 MiB has `truncated: true` and a `url` instead of `data`.", type: string}
              x-line: {$ref: "#/components/schemas/StreamedVersion"}
            application/vnd.sluice.columns:
              schema: {description: "A page as columns, which /v1/history describes.", type: string}
            multipart/mixed:
              schema: {description: "One part per version, with Content-Type, Content-Encoding if it has one, Content-Length, ETag, Sluice-Version, Sluice-Revision, Sluice-Time and Sluice-Object-Time. A tombstone has `Sluice-Deleted: true`. A value over 64 MiB is left out, and `Sluice-Truncated-Size` gives its size.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/aggregates/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
    get:
      tags: [objects]
      operationId: aggregateKey
      summary: Computes statistics of a key's numbers for each step of time.
      description: See docs/guides/history/aggregates.md.
      parameters:
        - $ref: "#/components/parameters/Step"
        - $ref: "#/components/parameters/StepOrigin"
        - $ref: "#/components/parameters/StepZone"
        - $ref: "#/components/parameters/StepIncrease"
        - $ref: "#/components/parameters/StepResets"
        - $ref: "#/components/parameters/StepStates"
        - $ref: "#/components/parameters/StepGaps"
        - $ref: "#/components/parameters/StepLimit"
        - $ref: "#/components/parameters/Member"
        - $ref: "#/components/parameters/StepClock"
        - $ref: "#/components/parameters/SeriesFrom"
        - $ref: "#/components/parameters/SeriesTo"
        - $ref: "#/components/parameters/SeriesAt"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, which may be empty. Repeat the request with its cursor while it has one.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Aggregates"}
            text/csv:
              schema: {description: "With `Accept: text/csv`: the rows of all pages as one streamed table. Bare numbers that would be times in 1970 are refused.", type: string}
            application/octet-stream:
              schema: {description: "Framed like a page of columns. The data is an array of `struct sluice_step` (api/sluice_series.h), each followed by a double with `increase`, and then by four uint32 (resets, glitches, unconfirmed and a zero) with `resets`. With `states`, it is an array of `struct sluice_state_time`. Not with `gaps`.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/aggregates:
    get:
      tags: [objects]
      operationId: aggregatePrefix
      summary: Computes statistics for each key under a prefix, in key order and on one cut.
      parameters:
        - {name: prefix, in: query, description: Only keys that start with these bytes., schema: {type: string, maxLength: 1024}}
        - $ref: "#/components/parameters/Step"
        - $ref: "#/components/parameters/StepOrigin"
        - $ref: "#/components/parameters/StepZone"
        - $ref: "#/components/parameters/StepIncrease"
        - $ref: "#/components/parameters/StepResets"
        - $ref: "#/components/parameters/StepStates"
        - $ref: "#/components/parameters/StepGaps"
        - $ref: "#/components/parameters/StepLimit"
        - $ref: "#/components/parameters/Member"
        - $ref: "#/components/parameters/StepClock"
        - $ref: "#/components/parameters/SeriesFrom"
        - $ref: "#/components/parameters/SeriesTo"
        - $ref: "#/components/parameters/SeriesAt"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, which may be empty. Repeat the request with its cursor while it has one.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Aggregates"}
            text/csv:
              schema: {description: "With `Accept: text/csv`: the rows of all pages as one streamed table. Bare numbers that would be times in 1970 are refused.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/columns/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
    get:
      tags: [objects]
      operationId: getColumns
      summary: Reads a key's history of numbers or JSON as arrays. Used by Python's tensors.
      description: |
        Each version is a row. Values must be uncompressed JSON or numbers as text, with at most
        64 KiB and 256 distinct members; otherwise the response is 422. All is little-endian:

        - A page is the size of its cursor (u32), the size of its data (u32), the data, and the cursor.
        - The data is a series of blocks. A block has its numbers of rows and of columns (u32 each), the rows' times
          (i64 each, negated for a delete), and the columns.
        - A column has the sizes of its name and of its text (u32 each), a number for each row (f64, or NaN), a kind for
          each row (u8), the name, the text, and padding to 8 bytes.
        - The first column has no name, and is the value itself. The others are its members or elements, and their names
          are JSON strings or indexes.
        - The kinds are 0 (missing), 1 (integer), 2 (float), 3 (in the text, as JSON and followed by a comma),
          4 (an object) and 5 (an array).
      parameters:
        - {name: times_only, in: query, description: Leave out all columns., schema: {type: boolean, default: false}}
        - {name: limit, in: query, description: Maximum number of rows in a page., schema: {type: integer, minimum: 1, maximum: 100000, default: 100000}}
        - $ref: "#/components/parameters/Member"
        - $ref: "#/components/parameters/Clock"
        - $ref: "#/components/parameters/SeriesFrom"
        - $ref: "#/components/parameters/SeriesTo"
        - $ref: "#/components/parameters/SeriesAt"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, which may be empty. Repeat the request with its cursor while it has one.
          content:
            application/octet-stream:
              schema: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/detections/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
    get:
      tags: [objects]
      operationId: getDetections
      summary: Merges a detector's results into events, each a span of time in which one label was seen.
      description: >-
        A result is uncompressed JSON of at most 64 KiB, as in docs/guides/console.md. An event comes in parts if it
        spans pages, if its label is spelled with different escapes, or among hundreds of labels. Join the parts that
        are at most `pause` apart.
      parameters:
        - {name: only, in: query, description: "Only the events of this label. Values without it are not parsed, so a rare one is found sooner.", schema: {type: string}}
        - {name: late_since, in: query, deprecated: true, description: "The result is empty, because a request without it leaves out no late results.", schema: {type: string}}
        - {name: pause, in: query, description: The longest time between two results of one event., schema: {type: string, default: 30s}}
        - $ref: "#/components/parameters/StepGaps"
        - $ref: "#/components/parameters/Clock"
        - $ref: "#/components/parameters/SeriesFrom"
        - $ref: "#/components/parameters/SeriesTo"
        - $ref: "#/components/parameters/SeriesAt"
        - $ref: "#/components/parameters/Cursor"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      responses:
        "200":
          description: A page, which may be empty. Repeat the request with its cursor while it has one.
          content:
            application/json:
              schema:
                type: object
                required: [events, at, at_ns]
                properties:
                  events:
                    description: In the order of their starts.
                    type: array
                    items:
                      type: object
                      required: [label, first, first_ns, last, last_ns, version, score]
                      properties:
                        label: {description: Empty for boxes without one., type: string}
                        first: {type: string, format: date-time}
                        first_ns: {type: string}
                        last: {type: string, format: date-time}
                        last_ns: {type: string}
                        version: {description: The first result with the highest score., type: integer}
                        score: {description: "That score, to six digits.", type: [number, "null"]}
                  skipped_version: {description: "If some values are not results, one of them.", type: integer}
                  picture_version: {description: "If some values are images, video frames or NumPy arrays, the newest of them.", type: integer}
                  incomplete: {type: boolean}
                  at: {type: string, format: date-time}
                  at_ns: {type: string}
                  cursor: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/call/{key}:
    post:
      tags: [objects]
      operationId: call
      summary: Writes an object, and returns the first one under a prefix that lambdas put in response.
      description: >-
        An error with a `reason` means that the write was applied, but has no result. A retry with the same
        Idempotency-Key gets the same result, except in trigger pools. Needs the read role for `result`.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: result, in: query, required: true, description: The prefix under which the pipeline puts its result., schema: {type: string, minLength: 1}}
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/ObjectTime"
        - $ref: "#/components/parameters/Traceparent"
        - $ref: "#/components/parameters/Labels"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        description: The value, at most 64 MiB, or 1 MiB in a trigger pool.
        content:
          application/octet-stream:
            schema: {description: Any bytes., type: string, format: binary}
          "*/*":
            schema: {description: The same with any other content type.}
      responses:
        "200":
          description: The result's value, with its metadata in the headers of a GET.
          headers:
            Sluice-Key: {description: "The result's key, percent-encoded.", schema: {type: string}}
            Sluice-Version: {description: "The result's version, or 0 in a trigger pool.", schema: {type: integer}}
          content:
            application/octet-stream:
              schema: {description: Any bytes., type: string, format: binary}
            "*/*":
              schema: {description: The same with any other content type.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/cause/{key}:
    get:
      tags: [objects]
      operationId: getCause
      summary: Says who wrote a version and, for a lambda's write, which code ran, on which event, and what it read.
      description: Follow `event` to reach the client's write. The response names only keys that the token may read and lambdas that it may see.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: version, in: query, description: "The version, which may be a deletion. The default is the latest.", schema: {type: integer, format: int64, minimum: 1}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The cause.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Cause"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/purge/{key}:
    post:
      tags: [objects]
      operationId: purgeObject
      summary: Deletes an object together with all of its versions, for good.
      description: Leaves one tombstone; reads of earlier versions then return 410. Needs the admin role for the key. Returns 409 while a hold keeps one of the key's values, or if the shard remembers 32,768 purged keys.
      parameters:
        - $ref: "#/components/parameters/Key"
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The tombstone.
          content:
            application/json:
              schema:
                type: object
                required: [key, version, time_ns]
                properties:
                  key: {type: string}
                  version: {type: integer}
                  time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/label/{key}:
    post:
      tags: [objects]
      operationId: labelVersion
      summary: Changes labels of a version, and keeps its others.
      description: A copy with the new labels takes the reading's place. It is no event for watches or lambdas, and reads at earlier commit timestamps keep the earlier labels. 409 means that this version cannot be labelled, and says why.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: version, in: query, description: The default is the current value., schema: {type: integer, minimum: 1}}
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                set: {description: "Labels as NAME=VALUE.", type: array, items: {type: string}}
                remove: {description: Names of labels., type: array, items: {type: string}}
            example: {set: [verdict=false]}
      responses:
        "200":
          description: The version that has the labels.
          content: {application/json: {schema: {type: object, required: [key, version], properties: {key: {type: string}, version: {type: integer}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/withdraw/{key}:
    post:
      tags: [objects]
      operationId: withdraw
      summary: Supersedes a key's readings in a range of event times.
      description: Reads at earlier commit timestamps still show them. If the current value is among them, the newest remaining reading takes its place, or the key is deleted. Needs at least one bound. Returns 409 for a deleted key that has such readings.
      parameters:
        - $ref: "#/components/parameters/Key"
        - {name: from, in: query, description: Earliest event time., schema: {type: string}}
        - {name: to, in: query, description: Latest event time., schema: {type: string}}
        - {name: backfill, in: query, deprecated: true, description: "Requires the admin role for the key. Without that role, a range that begins at a final time gets 422.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The readings are withdrawn.
          content:
            application/json:
              schema:
                type: object
                required: [withdrawn]
                properties:
                  withdrawn: {type: integer, description: "The readings that the range had just before."}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/reservations/{key}:
    parameters:
      - $ref: "#/components/parameters/Key"
      - {name: holder, in: query, required: true, description: An ID that the client chooses; use a random one., schema: {type: string, pattern: "^[A-Za-z0-9]{1,64}$"}}
      - $ref: "#/components/parameters/Timeout"
    put:
      tags: [objects]
      operationId: putReservation
      summary: Reserves a key for a holder, or renews that holder's reservation.
      description: >-
        A reservation is advisory: it says nothing about the object and blocks no write. Returns 409 if another holder
        has the key, and 429 if there are too many reservations. Needs the write role for the key.
      parameters:
        - {name: seconds, in: query, description: "How long the reservation lasts, in cluster time.", schema: {type: integer, minimum: 1, maximum: 300, default: 30}}
      responses:
        "200":
          description: The holder has the key.
          content:
            application/json:
              schema:
                type: object
                required: [expires_ns]
                properties:
                  expires_ns: {$ref: "#/components/schemas/Nanoseconds"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [objects]
      operationId: deleteReservation
      summary: Ends a holder's reservation of a key.
      description: Never ends another holder's reservation. Needs the write role for the key.
      responses:
        "200":
          description: The holder does not have the key any more.
          content:
            application/json:
              schema:
                type: object
                required: [released]
                properties:
                  released: {type: boolean, description: False if the holder did not have the key; nothing was written then.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/history:
    get:
      tags: [objects]
      operationId: getRange
      summary: Lists the changes of all objects under a prefix, in timestamp order across shards.
      description: >-
        The result includes deletes and is complete up to `to`. In a stream, each version has a cursor from which
        another request can resume.


        With `Accept: application/vnd.sluice.columns`, the response is one page with its values, framed as at
        /v1/columns. The values must be uncompressed JSON other than arrays, within the limits there; otherwise the response is 422.
        The data has the number of versions and the size of their labels (u32 each); their numbers, their event times, and
        the offsets of their keys with the end of the last one (i64 each); a byte each with 1 for deleted and 2 for late; the keys;
        the labels as a JSON array of objects with `row` and `labels`; padding to 8 bytes; and blocks with the commit timestamps and values.
      parameters:
        - {name: prefix, in: query, description: Only keys that start with these bytes., schema: {type: string, maxLength: 1024}}
        - {name: from, in: query, description: "Inclusive start time. Without it, the result has all retained versions, and a page's `gaps` name the pools that lack some.", schema: {type: string}}
        - {name: gaps, in: query, description: "If a pool lacks versions after `from`, report that and continue, instead of 410. A stream then has lines with the single member `gap`, which can repeat. A corrupt value comes as a version with `lost`, as it does with `truncate`. Not for multipart.", schema: {type: boolean, default: false}}
        - {name: to, in: query, description: Inclusive end time; the default is now., schema: {type: string}}
        - {name: object_from, in: query, description: "Only versions with this event time or a later one. The order stays that of the commits. Repeat it with a cursor.", schema: {type: string}}
        - {name: object_to, in: query, description: "The same for the latest event time, inclusive.", schema: {type: string}}
        - {name: exact, in: query, description: "`prefix` is a whole key.", schema: {type: boolean, default: false}}
        - {name: limit, in: query, description: "Maximum number of versions. Without it, a page has up to 1,000 and a stream has no limit.", schema: {type: integer, minimum: 1, maximum: 10000}}
        - $ref: "#/components/parameters/Cursor"
        - {name: data, in: query, description: "Include the values. Requires `Accept: multipart/mixed` or `application/x-ndjson`.", schema: {type: boolean, default: false}}
        - {name: truncate, in: query, description: "Leave out values over 64 MiB. Without it, a stream of values that reaches one gets 413, or breaks off if it has begun.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/Label"
      responses:
        "200":
          description: A page or a stream. A stream without its last chunk or closing boundary is incomplete.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
            application/x-ndjson:
              schema: {description: "One version per line, with `cursor`.", type: string}
              x-line: {$ref: "#/components/schemas/PrefixHistoryLine"}
            application/vnd.sluice.columns:
              schema: {description: "A page as columns, which /v1/history describes.", type: string}
            multipart/mixed:
              schema: {description: "One part per version, as in an object's history, plus Content-Location and Sluice-Cursor.", type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/backup:
    get:
      tags: [operation]
      operationId: backup
      summary: Streams a backup of the whole store as checksummed blocks. Used by `sluice backup`.
      description: >-
        `Sluice-Timeout` limits how long the backup may make no progress, not its total duration. The default is 60 s.
        An admin gets an image of the whole store. Any other caller, and a request that names a time or leaves something out,
        gets a copy of versions. Both continue past corrupt values, and name them in NOTE blocks.
        An incremental backup has the kind of its `since`. If that backup cannot be continued, the response is 410; make a full backup.
      parameters:
        - {name: at, in: query, description: Back up the store as of this time; the default is now., schema: {type: string}}
        - {name: history, in: query, description: "With `false`, a full backup has only the latest versions, and those that holds and lambdas need.", schema: {type: boolean, default: true}}
        - {name: since, in: query, description: The `next` field of the previous backup's END block. Makes an incremental backup., schema: {type: string}}
        - {name: lambdas, in: query, description: "Include lambdas with their state and waiting events, graphs and signing keys. Needs the admin role, and is the default with it.", schema: {type: boolean}}
        - {name: tokens, in: query, description: "Include the hashes and grants of stored tokens. Needs the admin role, and is the default with it.", schema: {type: boolean}}
        - {name: mirrors, in: query, description: "Include each mirror's definition, with its token for the other cluster in plain text. Needs the admin role, and is the default with it.", schema: {type: boolean}}
        - {name: whole_site, in: query, deprecated: true, description: "Makes `false` the default of `lambdas`.", schema: {type: boolean, default: false}}
        - {name: site, in: query, deprecated: true, description: "Makes `false` the default of `lambdas`, `tokens` and `mirrors`.", schema: {type: boolean, default: false}}
        - {name: notes, in: query, deprecated: true, description: Has no effect., schema: {type: boolean}}
        - {name: image, in: query, description: "With `false`, the backup is a copy of versions, even with everything in it.", schema: {type: boolean, default: true}}
        - {name: format, in: query, deprecated: true, description: "Has the effect of `image=false`.", schema: {type: integer, minimum: 9, maximum: 65535}}
        - {name: pipelines, in: query, deprecated: true, description: Has no effect., schema: {type: boolean}}
        - {name: cursor, in: query, description: "A mark from an interrupted stream, after which to resume.", schema: {type: string}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The backup. It is complete if its last block is END.
          content:
            application/vnd.sluice.backup:
              schema: {description: See docs/design/formats.md for the format., type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/restore:
    post:
      tags: [operation]
      operationId: restore
      summary: Takes one step of a restore. Used by `sluice restore`.
      description: >-
        For a chain of images, send `image=begin` with the BEGIN block of the last one, then all blocks in order with `image=blocks`,
        any number of whole ones at a time, and then `image=end` until `restored` is true. Each request can be retried, and
        `image=begin` starts over. The store serves no data in between. It is unchanged if `image=begin` gets 409, as for a store with data, or 422
        for one with a pool, lambda, token or setting that the image lacks.
        For a copy of versions, send `step=begin` without a body, then each RECORDS and CHUNK block and each `vanished` NOTE in order, then `step=end`. Versions that
        already exist are skipped, so every request can be retried. The store must be empty, or hold only an earlier part of the same
        chain of backups; otherwise the answer is 409 and nothing is written. Both steps start a new history, which
        invalidates ETags and cursors. Without steps, the first block of each backup does so.
      parameters:
        - {name: image, in: query, description: "A step of the restore of images. `backlog` lists the waiting events of a paused store, for a restore that moves versions.", schema: {type: string, enum: [begin, blocks, end, backlog]}}
        - {name: omit, in: query, description: "With `image=begin`: what to leave out, of `lambdas`, `holds`, `mirrors` and `selectors`, separated by commas.", schema: {type: string}}
        - {name: paused, in: query, description: "With `image=end`: the store serves reads and admins, but runs no lambda and lets nothing age, until `image=end` is sent without this.", schema: {type: boolean, default: false}}
        - {name: cut, in: query, description: "With a block: `cut_ns` of its backup's BEGIN block.", schema: {type: string}}
        - {name: all_keys, in: query, description: "With a block: its backup's BEGIN block has `content.lost_keys`, and that does not name the block's pool. Listings by event time then work before `cut`.", schema: {type: boolean, default: false}}
        - {name: step, in: query, description: Begins or ends a run of one or more backups., schema: {type: string, enum: [begin, end]}}
        - {name: backup, in: query, description: "The `id` of the run's first backup. Required with `image=begin`, with `step`, and on the blocks between two steps.", schema: {type: string}}
        - {name: since, in: query, description: "With `step=begin`: the `since` of that backup, if it is incremental.", schema: {type: string}}
        - {name: last, in: query, description: "With `step=end`: the `id` of the last backup restored in full, which a later run may continue.", schema: {type: string}}
        - {name: until, in: query, description: "Required with `step`: the time up to which the run restores. With `image=backlog`: a time before the image's.", schema: {type: string}}
        - {name: final, in: query, description: "With `step`: refuse a store that was already restored to a time after `until`.", schema: {type: boolean, default: false}}
        - {name: token_id, in: query, description: "Restores this stored token instead of a block; the body is its `record` from the backup. Needs a token from the gateway's token file. `restored` is false if this cluster has revoked it. While the restore of an image is paused, the body `{}` removes the token.", schema: {type: string}}
        - {name: known, in: query, description: "After a restore that went back in time: the time of the latest backup in its folder. The store may then back up to that folder.", schema: {type: string}}
        - {name: waiting, in: query, description: "After `step=end`: queues a page of the backup's waiting events for an installed lambda. docs/design/formats.md describes the body.", schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: false
        content:
          application/vnd.sluice.backup:
            schema: {type: string}
      responses:
        "200":
          description: "The step is recorded, or all versions in the block are durable."
          headers:
            Sluice-Time: {description: "A read with this time as `Sluice-After` sees the restored versions, on any gateway and replica.", schema: {$ref: "#/components/schemas/TimeText"}}
          content:
            application/json:
              schema: {type: object, required: [restored], properties: {restored: {type: boolean}, shards_left: {description: "With `image=end`: the shards whose replicas are still being filled.", type: integer}, waiting: {description: "With `image=backlog`: the events, by lambda.", type: object}, lost: {description: "With `image=backlog`: why a lambda has further ones, by lambda.", type: object}, fan_ins: {description: "With `image=backlog`: as keys, the state prefixes of the fan-ins that can continue.", type: object}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/snapshot:
    post:
      tags: [objects]
      operationId: snapshot
      summary: Reads several objects as of one instant, across shards.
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
                summary: Objects as of one commit timestamp.
                value: {keys: [farm/gate, farm/barn], prefixes: [farm/north/], at: "2026-11-23T02:40:00Z"}
              cameras:
                summary: Camera frames as of one event time.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/batch:
    post:
      tags: [objects]
      operationId: batch
      summary: Applies several writes to one shard atomically.
      parameters:
        - $ref: "#/components/parameters/Ack"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Traceparent"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/BatchRequest"}
            example: {operations: [{op: put, key: farm/gate, data: b3Blbg==, content_type: text/plain, if_none_match: "*"}]}
      responses:
        "200":
          description: All writes were applied.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/bulk:
    post:
      tags: [objects]
      operationId: putMany
      summary: Stores any number of versions of any keys, in order for each key.
      description: >-
        Records are stored while the body arrives, so an error can leave some of them stored. A record is skipped if its
        key has a reading with that event time and value; `Idempotency-Key` covers records without an event time. The
        timeout applies to each step. A body with a digest is verified first, and must fit the gateway's memory.
        A record that is older than its key's current value does not replace it.
      parameters:
        - $ref: "#/components/parameters/BulkBackfill"
        - $ref: "#/components/parameters/BulkReplace"
        - $ref: "#/components/parameters/BulkEvict"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
        - $ref: "#/components/parameters/ContentDigest"
        - $ref: "#/components/parameters/ContentMD5"
      requestBody:
        content:
          application/x-ndjson:
            schema: {description: "One JSON object per line, with `key` and either `value` (any JSON, stored as written) or `data` (base64). `object_time`, `content_type`, `content_encoding` and `labels` are optional, as in a batch.", type: string}
            example: '{"key": "farm/scale", "object_time": "2024-03-01T06:00:00Z", "value": {"kg": 612}}'
      responses:
        "200":
          description: All records are stored or skipped.
          content:
            application/json:
              schema:
                type: object
                required: [stored, skipped]
                properties:
                  stored: {type: integer}
                  skipped: {type: integer, description: "Records that were stored already, or left out."}
                  left_out: {type: integer, description: Records that are older than the readings which fill their key's history. Absent if 0.}
                  replaced: {type: integer, description: Readings that were superseded. Absent if 0.}
                  conflicts: {type: integer, description: "Without `replace`, the records whose key also has another value at their event time. Both values count. Absent if 0."}
                  displaced: {type: integer, description: "Records over an hour old that were stored beyond a pool's limit, so that retention removes about as many older versions. Absent if 0."}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "405": {$ref: "#/components/responses/TriggerPool"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /write:
    post:
      tags: [influxdb]
      operationId: influxWrite
      summary: Stores points, as InfluxDB 1 does. It responds with 503 in place of 429.
      description: >-
        A bulk write; see docs/guides/influxdb.md. The body may have `Content-Encoding: gzip` and any content type. In
        this query, `+` is a space. If some points are refused, the response is 400, and the others are stored.
      security: [{}, {bearer: []}, {influxHeader: []}, {influxBasic: []}, {influxQuery: []}]
      parameters:
        - {name: db, in: query, required: true, description: "The prefix of the keys, without a slash at either end.", schema: {type: string}, example: farm}
        - {name: rp, in: query, description: "A further segment of the prefix, unless it is empty or `autogen`.", schema: {type: string}}
        - {name: consistency, in: query, description: Ignored., schema: {type: string}}
        - $ref: "#/components/parameters/PointUser"
        - $ref: "#/components/parameters/PointPrecision"
        - $ref: "#/components/parameters/BulkBackfill"
        - $ref: "#/components/parameters/BulkReplace"
        - $ref: "#/components/parameters/BulkEvict"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content:
          text/plain:
            schema: {description: One point of line protocol on each line., type: string}
            example: air,room=north celsius=21.5
      responses:
        "204": {description: "All points are stored, now or earlier."}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /api/v2/write:
    post:
      tags: [influxdb]
      operationId: influxWriteV2
      summary: Stores points, as InfluxDB 2 does.
      description: >-
        A bulk write; see docs/guides/influxdb.md. The body may have `Content-Encoding: gzip` and any content type. In
        this query, `+` is a space. If some points are refused, the response is 400, and the others are stored.
      security: [{}, {bearer: []}, {influxHeader: []}, {influxBasic: []}, {influxQuery: []}]
      parameters:
        - {name: bucket, in: query, required: true, description: "The prefix of the keys. A final `/` or `/autogen` is ignored.", schema: {type: string}, example: farm}
        - {name: org, in: query, description: Ignored., schema: {type: string}}
        - {name: orgID, in: query, description: Ignored., schema: {type: string}}
        - $ref: "#/components/parameters/PointUser"
        - $ref: "#/components/parameters/PointPrecision"
        - $ref: "#/components/parameters/BulkBackfill"
        - $ref: "#/components/parameters/BulkReplace"
        - $ref: "#/components/parameters/BulkEvict"
        - $ref: "#/components/parameters/IdempotencyKey"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content:
          text/plain:
            schema: {description: One point of line protocol on each line., type: string}
            example: air,room=north celsius=21.5
      responses:
        "204": {description: "All points are stored, now or earlier."}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /api/v1/read:
    post:
      tags: [prometheus]
      operationId: prometheusRead
      summary: Serves numeric readings to Prometheus, by its protocol for remote read.
      description: >-
        See docs/guides/prometheus.md. The result has only the keys that the token may read. Both bodies are protocol
        buffers in Snappy's block format, and the response has the type SAMPLES.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content:
          application/x-protobuf:
            schema: {description: A ReadRequest., type: string}
      responses:
        "200":
          description: "A ReadResponse, with `Content-Encoding: snappy`."
          content:
            application/x-protobuf:
              schema: {type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /ping:
    get:
      tags: [influxdb]
      operationId: influxPing
      summary: The liveness probe of InfluxDB's clients.
      security: []
      parameters:
        - {name: verbose, in: query, description: "Unless it is empty, `0` or `false`, the response is that of `/health`.", schema: {type: string}}
        - {name: wait_for_leader, in: query, description: Ignored., schema: {type: string}}
        - $ref: "#/components/parameters/PointUser"
      responses:
        "200": {$ref: "#/components/responses/InfluxHealth"}
        "204": {description: The gateway is running., headers: {X-Influxdb-Version: {description: The version of Sluice., required: true, schema: {type: string}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /health:
    get:
      tags: [influxdb]
      operationId: influxHealth
      summary: The liveness probe of InfluxDB 2's clients.
      security: []
      responses:
        "200": {$ref: "#/components/responses/InfluxHealth"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /v1/pipeline:
    post:
      tags: [objects]
      operationId: pipeline
      summary: Applies ordinary puts in few commits, in order for each key.
      description: >-
        A put is applied only if the previous put of its key was. An invalid or forbidden put refuses the whole request,
        with a `detail` that begins with `puts[INDEX]`. Each put counts as a request toward rate quotas. The body has at
        most 1 MiB. A put waits for the previous one of its key if it has about 256 KiB or more.
      parameters:
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/After"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [puts]
              additionalProperties: false
              properties:
                puts:
                  type: array
                  minItems: 1
                  maxItems: 1024
                  items:
                    type: object
                    required: [key, data]
                    additionalProperties: false
                    properties:
                      key: {type: string}
                      data: {description: The value in base64., type: string, contentEncoding: base64}
                      content_type: {type: string}
                      labels: {$ref: "#/components/schemas/Labels"}
                      object_time: {$ref: "#/components/schemas/TimeText"}
                      idempotency_key: {description: A retry can be a single put or a part of another pipeline., type: string, maxLength: 255}
            example: {puts: [{key: farm/gate, data: b3Blbg==}, {key: farm/gate, data: c2h1dA==}]}
      responses:
        "200":
          description: One result for each put. Check all of them.
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results:
                    type: array
                    items:
                      type: object
                      required: [code]
                      properties:
                        code: {description: "`ok`, the error code of a single put, or `skipped`: not applied, because of an earlier error or the timeout.", type: string}
                        detail: {type: string}
                        version: {description: "Absent in a trigger pool, and if retention removed it before a retry.", type: integer}
                        late: {type: boolean, const: true}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/watch:
    get:
      tags: [watches]
      operationId: watch
      summary: Streams committed changes as server-sent events. Give exactly one of key, prefix, glob and regex.
      description: |-
        The response starts once the watch is established, so it includes every later write.

        - `put` and `delete` events carry the version's metadata as JSON, and the cursor after the event as `id`. With
          `data=true` they include the value in base64; a value over 1 MiB has `truncated: true` and a `url` instead.
        - A `progress` event arrives at least once a second. Every change with a timestamp up to its `closed_ns` has
          been sent.
        - A value that is corrupt on all replicas is left out too, and its event has `lost: true`.
        - With `gaps=true`, a `gap` event carries a Gap.
        - An `error` event carries a problem document and ends the stream.

        An event from a trigger pool is a `put` without `id`, `version` or `revision`. It cannot be replayed, and a slow
        client misses it (see `sluice_triggers_missed_total`).

        A client that falls behind is served from its cursor. One that reads nothing for 30 s is disconnected and can
        resume with `Last-Event-ID`.

        EventSource gives up on any status but 200. A request with its two headers, `Accept: text/event-stream` and
        `Cache-Control: no-cache`, therefore gets a transient failure as 200 with a single `error` event.
      parameters:
        - {name: key, in: query, schema: {type: string}}
        - {name: prefix, in: query, description: Keys that start with these bytes; empty for all keys., schema: {type: string}}
        - {name: glob, in: query, description: "`*` matches within a path segment, and `**` across segments.", schema: {type: string}}
        - {name: regex, in: query, description: An RE2 expression that must match the whole key., schema: {type: string}}
        - {name: from, in: query, description: "Start after this cursor or time. The default is now.", schema: {type: string, maxLength: 512}}
        - {name: data, in: query, description: Include the values., schema: {type: boolean, default: false}}
        - {name: gaps, in: query, description: "If a pool no longer has all changes, send a `gap` event and continue, instead of 410.", schema: {type: boolean, default: false}}
        - {name: events, in: query, description: Send only puts or only deletes. The default is both., schema: {type: string, enum: [put, delete]}}
        - {name: min_size, in: query, description: "Skip puts of smaller values. Like `max_size` and `content_type`, this does not filter deletes.", schema: {type: integer, format: int64, minimum: 0, maximum: 17179869184}}
        - {name: max_size, in: query, description: Skip puts of larger values., schema: {type: integer, format: int64, minimum: 0, maximum: 17179869184}}
        - {name: content_type, in: query, description: Only puts of this media type or wildcard (`image/*`). Parameters and case are ignored., schema: {type: string, maxLength: 255}, example: image/jpeg}
        - {name: Last-Event-ID, in: header, description: "Like `from`, and overrides it. Browsers send it when they reconnect.", schema: {type: string, maxLength: 512}}
        - $ref: "#/components/parameters/Timeout"
        - $ref: "#/components/parameters/Label"
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
              x-events:
                put: {oneOf: [{$ref: "#/components/schemas/StreamedVersion"}, {$ref: "#/components/schemas/TriggerEvent"}]}
                delete: {$ref: "#/components/schemas/Facts"}
                progress: {$ref: "#/components/schemas/Progress"}
                gap: {$ref: "#/components/schemas/Gap"}
                error: {$ref: "#/components/schemas/Problem"}
              example: "event: put\nid: b1.5-42\ndata: {\"key\":\"farm/gate\",\"version\":2}\n\n"
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "410": {$ref: "#/components/responses/Gone"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/pools:
    get:
      tags: [pools]
      operationId: listPools
      summary: Lists the pools and their policies.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/pools/{prefix}:
    parameters:
      - {name: prefix, in: path, required: true, description: "The pool's key prefix, without a trailing slash. Slashes may be encoded as %2F. The root pool is %2F; if a proxy removes that, also send the header `Sluice-Root: true`.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [pools]
      operationId: getPool
      summary: Shows a pool and its policy.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [pools]
      operationId: putPool
      summary: Creates a pool. In an existing pool, it replaces each member that it has, and keeps the others. Null resets `retention`, `backlog`, `lateness`, `sources` or `deltas`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Policy"}
            example: {kind: volatile, shards: 2, replicas: 3, retention: {count: 100}}
      responses:
        "200":
          description: The pool with its current policy.
          content: *pool_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    patch:
      tags: [pools]
      operationId: patchPool
      summary: Changes only the named members of an existing pool's policy.
      description: >-
        The body is a JSON merge patch (RFC 7396) of a `Policy`: `retention` and `deltas` are merged member by member, and
        null returns a member to its default. Concurrent patches do not undo each other.
        Only a patch changes `replicas`. The copies move after the response, which is 409 if too few nodes have free
        space for them, or if a shard could lose its quorum or its only good copy.
      requestBody:
        required: true
        content:
          application/merge-patch+json:
            schema: {title: PoolMergePatch, type: object}
            example: &pool_patch {lateness: 2s, retention: {ttl: null}}
          application/json:
            schema: {title: PoolPatch, type: object}
            example: *pool_patch
      responses:
        "200":
          description: The pool with its current policy.
          content: *pool_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [pools]
      operationId: deletePool
      summary: Removes a pool. A pool that is not empty needs `force`, but a shared one keeps its keys and refuses it.
      parameters:
        - {name: force, in: query, schema: {type: boolean, default: false}}
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedPrefix"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/quotas:
    get:
      tags: [pools]
      operationId: listQuotas
      summary: Lists the quotas whose prefixes the token may read, with their usage.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The quotas, sorted by prefix.
          content: {application/json: {schema: {type: object, required: [quotas], properties: {quotas: {type: array, items: {$ref: "#/components/schemas/Quota"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/quotas/{prefix}:
    parameters:
      - {name: prefix, in: path, required: true, description: "A key prefix of up to 128 bytes, without a trailing slash. Slashes may be encoded as %2F.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [pools]
      operationId: getQuota
      summary: Shows a quota and its usage.
      responses:
        "200": {description: The quota., content: {application/json: {schema: {$ref: "#/components/schemas/Quota"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [pools]
      operationId: putQuota
      summary: Creates a quota, or changes the limits that it names. Needs the admin role for a prefix above it.
      description: Waits up to two seconds for the nodes to count existing data. 409 means that the cluster has 256 quotas.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/QuotaLimits"}
            example: {bytes: 10G, objects: 1000000, shards: 16, rate: 500}
      responses:
        "200": {description: The quota., content: {application/json: {schema: {$ref: "#/components/schemas/Quota"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [pools]
      operationId: deleteQuota
      summary: Removes a quota. Needs the admin role for a prefix above it.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedPrefix"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/inputs:
    get:
      tags: [inputs]
      operationId: listInputs
      summary: Lists the cameras, bridges, backups, jobs and sensors whose names the token may read.
      parameters:
        - {name: prefix, in: query, description: Only the names that start with this text., schema: {type: string}}
        - {name: state, in: query, description: Only those in this state. It does not affect the counts., schema: {type: string, enum: [ok, silent, dismissed]}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": {description: The inputs., content: {application/json: {schema: {$ref: "#/components/schemas/Inputs"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/inputs/{name}:
    parameters:
      - {name: name, in: path, required: true, description: "A key or a prefix, for which the token needs the role write.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    put:
      tags: [inputs]
      operationId: putHeartbeat
      summary: Says that an input works, or why it does not. The first heartbeat creates the input.
      description: 507 (`quota_exceeded`) means that the cluster has 10,000 such inputs.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [every]
              properties:
                every: {description: "When the next heartbeat is due, from 1s to 366d.", type: string}
                kind: {type: string, enum: [camera, bridge, backup, job], default: job}
                error: {description: "Why it does not work, in up to 500 bytes. This is no sign of life.", type: string, minLength: 1, maxLength: 500}
            example: {every: 25h, kind: backup}
      responses:
        "200": {description: The input., content: {application/json: {schema: {$ref: "#/components/schemas/Input"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [inputs]
      operationId: dismissInput
      summary: Stops reporting an input until it delivers again.
      responses:
        "200": {description: The input., content: {application/json: {schema: {$ref: "#/components/schemas/Input"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/progress:
    get:
      tags: [inputs]
      operationId: listProgress
      summary: Lists the pools with sources that the token may read, and how far each source has got.
      parameters:
        - {name: prefix, in: query, description: Only the pools that hold keys with this prefix., schema: {type: string}}
        - {name: source, in: query, description: Only the pools that list this source., schema: {type: string}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The pools.
          content: {application/json: {schema: {type: object, required: [pools], properties: {pools: {type: array, items: {$ref: "#/components/schemas/PoolProgress"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/progress/{name}:
    post:
      tags: [inputs]
      operationId: reportProgress
      summary: Says that a source has sent everything up to an event time.
      description: >-
        It applies to each pool that has the name among its `sources`, if the token may write the whole pool. Send it only
        after the store has acknowledged all of those writes, because any that follow are late. An earlier time than the
        last one changes nothing, so a retry is safe. 404 means that there is no such pool.
      parameters:
        - {name: name, in: path, required: true, description: "The source's name, as the pool lists it.", schema: {type: string}}
        - {name: until, in: query, required: true, description: "The event time; a number without a unit is nanoseconds. A time up to a minute ahead counts as the present, and a later one is refused.", schema: {$ref: "#/components/schemas/TimeText"}, example: "2026-11-23T03:40:00Z"}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The prefixes of the pools that have taken the report.
          content: {application/json: {schema: {type: object, required: [pools], properties: {pools: {type: array, items: {type: string}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/alerts:
    get:
      tags: [alerts]
      operationId: listAlerts
      summary: Lists the alerts that the token may read, the newest first.
      description: To mark one, give its object the label `verdict` with `true` or `false`, through `/v1/label`.
      parameters:
        - {name: rule, in: query, description: Only this rule's., schema: {type: string}}
        - {name: key, in: query, description: Only those of this watched key., schema: {type: string}}
        - {name: from, in: query, description: Only those that last until this event time or later., schema: {type: string}}
        - {name: to, in: query, description: Only those that start by this event time., schema: {type: string}}
        - {name: state, in: query, description: "By default, retracted alerts come only if they are marked.", schema: {enum: [open, closed, retracted, all]}}
        - {name: limit, in: query, description: The most alerts of a page., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
        - {name: cursor, in: query, description: That of the page before., schema: {type: string}}
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: A page. It has a cursor unless it is the last.
          content: {application/json: {schema: {type: object, required: [alerts], properties: {alerts: {type: array, items: {$ref: "#/components/schemas/Alert"}}, cursor: {type: string}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/rules:
    get:
      tags: [alerts]
      operationId: listRules
      summary: Lists the rules of alerts.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The rules, sorted by name.
          content: {application/json: {schema: {type: object, required: [rules], properties: {rules: {type: array, items: {$ref: "#/components/schemas/RuleStatus"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/rules/{name}:
    parameters:
      - {name: name, in: path, required: true, description: "1 to 48 letters, digits, _ and -.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [alerts]
      operationId: getRule
      summary: Shows a rule, and how it is doing.
      responses:
        "200": {description: The rule., content: {application/json: {schema: {$ref: "#/components/schemas/RuleStatus"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [alerts]
      operationId: putRule
      summary: Creates a rule, or replaces all of it.
      description: 409 means that the cluster has 256 rules, or a node of an earlier release.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Rule"}
            example: {watch: scores/, member: score, above: 0.8, for: 3s}
      responses:
        "200": {description: The rule., content: {application/json: {schema: {$ref: "#/components/schemas/RuleStatus"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [alerts]
      operationId: deleteRule
      summary: Removes a rule. Its alerts and their evidence stay.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {type: object, required: [name, deleted], properties: {name: {type: string}, deleted: {const: true}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/expectations:
    get:
      tags: [inputs]
      operationId: listExpectations
      summary: Lists the expectations whose prefixes the token may read.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The expectations, sorted by prefix.
          content: {application/json: {schema: {type: object, required: [expectations], properties: {expectations: {type: array, items: {$ref: "#/components/schemas/Expectation"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/expectations/{prefix}:
    parameters:
      - {name: prefix, in: path, required: true, description: "A key, or a prefix of whole segments. `%2F` covers all inputs.", schema: {type: string}}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [inputs]
      operationId: getExpectation
      summary: Shows an expectation.
      responses:
        "200": {description: The expectation., content: {application/json: {schema: {$ref: "#/components/schemas/Expectation"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [inputs]
      operationId: putExpectation
      summary: Creates an expectation, or changes the options that it names.
      description: 409 means that the cluster has 256 expectations.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              minProperties: 1
              properties:
                every: {description: "Each key at or below the prefix is written at least this often, from 1s to 366d. Not for the root.", type: string}
                notify: {description: "A prefix of up to 128 bytes that the token may write. It gets a notice when an input falls silent or returns.", type: string}
                reset: {description: The options to remove., type: array, items: {enum: [every, notify]}}
            example: {every: 5m, notify: notices/}
      responses:
        "200": {description: The expectation., content: {application/json: {schema: {$ref: "#/components/schemas/Expectation"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [inputs]
      operationId: deleteExpectation
      summary: Removes an expectation, so that its keys are no longer sensors.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedPrefix"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/mirrors:
    get:
      tags: [mirrors]
      operationId: listMirrors
      summary: Lists the mirrors from and to this cluster. Needs the read role for all keys.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: This cluster's end of each mirror.
          content: {application/json: {schema: {type: object, required: [mirrors], properties: {mirrors: {type: array, items: {$ref: "#/components/schemas/Mirror"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/mirrors/{name}:
    parameters:
      - {name: name, in: path, required: true, description: "1 to 48 of `a-z A-Z 0-9 _ - .`, not starting with a dot. A mirror that another cluster runs is NAME@ID.", schema: {type: string}, example: frames}
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [mirrors]
      operationId: getMirror
      summary: Shows a mirror's state, lag and gaps. Needs the read role for all keys.
      responses:
        "200": {description: The mirror., content: {application/json: {schema: {$ref: "#/components/schemas/Mirror"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [mirrors]
      operationId: putMirror
      summary: Adds a mirror that this cluster runs, or changes the members that it names. Needs the admin role for all keys.
      description: >-
        The gateway calls the other cluster, so allow for the link with a timeout such as `30s`. A mirror's direction and
        prefixes cannot change. Null resets an option, and another URL keeps neither `token` nor `ca`. The target prefix must have no other mirror and, without `resume`, no objects.
        The target must run 0.7.0 or later. 422 means that the other gateway refused the request or is not trusted, and 503 can mean
        that it is unreachable.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/MirrorDefinition"}
            example: {prefix: barn/, into: sites/north/, to: "https://centre.example:8080", bandwidth: 500kB}
      responses:
        "200": {description: The mirror., content: {application/json: {schema: {anyOf: [{$ref: "#/components/schemas/Mirror"}, {$ref: "#/components/schemas/MirrorDryRun"}]}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [mirrors]
      operationId: deleteMirror
      summary: Removes a mirror from both clusters. The copied objects stay. Needs the admin role for all keys.
      description: For NAME@ID, it removes only this cluster's end. Without `force`, a refusal by the other cluster gets 422, and a broken link 503.
      parameters:
        - {name: force, in: query, description: Remove this cluster's end even if the other cluster is unreachable., schema: {type: boolean, default: false}}
      responses:
        "200": {description: Removed., content: {application/json: {schema: {type: object, required: [name, deleted], properties: {name: {type: string}, deleted: {type: boolean, const: true}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/mirror-targets:
    post:
      tags: [mirrors]
      operationId: callMirrorTarget
      summary: Receives versions from another cluster's mirror. Needs the write role for the prefix.
      description: Only the gateway that runs a mirror calls this. The bodies are in Sluice's internal format.
      parameters:
        - $ref: "#/components/parameters/MirrorPrefix"
        - $ref: "#/components/parameters/MirrorEnd"
        - $ref: "#/components/parameters/MirrorStep"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200": {description: The result of the step., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/mirror-sources:
    post:
      tags: [mirrors]
      operationId: callMirrorSource
      summary: Serves versions to another cluster's mirror. Needs the read role for the prefix.
      description: Only the gateway that runs a mirror calls this. The bodies are in Sluice's internal format.
      parameters:
        - $ref: "#/components/parameters/MirrorPrefix"
        - $ref: "#/components/parameters/MirrorEnd"
        - $ref: "#/components/parameters/MirrorStep"
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200": {description: The result of the step., content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/holds:
    get:
      tags: [pools]
      operationId: listHolds
      summary: Lists the holds, which are timestamps that retention keeps readable.
      responses:
        "200":
          description: The holds, oldest timestamp first.
          content: {application/json: {schema: {type: object, required: [holds], properties: {holds: {type: array, items: {$ref: "#/components/schemas/Hold"}}}}}}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    post:
      tags: [pools]
      operationId: createHold
      summary: Creates a hold like `PUT /v1/holds/{name}`, with the name in the body.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [name], properties: {name: {type: string}, at: {description: The timestamp to keep; the default is now., type: [string, integer]}}}
            example: {name: audit, at: "2026-11-23T02:40:00Z"}
      responses:
        "201": {description: Every shard has committed the hold., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/holds/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [pools]
      operationId: getHold
      summary: Shows a hold.
      responses:
        "200": {description: The hold., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [pools]
      operationId: putHold
      summary: >-
        Keeps a timestamp readable in all pools. Returns 410 if retention may already have removed data for it.
      requestBody:
        required: false
        content:
          application/json:
            schema: {type: object, properties: {at: {description: The timestamp to keep; the default is now., type: [string, integer]}}}
            example: {at: "2026-11-23T02:40:00Z"}
      responses:
        "200": {description: Every shard has committed the hold., content: {application/json: {schema: {$ref: "#/components/schemas/Hold"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "410": {$ref: "#/components/responses/Gone"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [pools]
      operationId: deleteHold
      summary: Removes a hold. Retention then deletes the versions that only this hold kept.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedName"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambdas:
    parameters:
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: listLambdas
      summary: Lists the lambdas.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    post:
      tags: [lambdas]
      operationId: uploadLambda
      summary: >-
        Uploads a shared object, Python source, C source, or a bundle as a zip archive. A node validates it in a temporary
        process before it runs. C source needs nodes with `--allow-compiler`. A new
        version keeps the settings that its manifest omits; null returns one to its default.
      parameters:
        - {name: name, in: query, description: "The lambda's name. Required if the body is the file alone. Default: the manifest's name, or else that in an uploaded bundle's sluice.json, or else the file name or the last part of the object's key, without .so, .py, .c or .zip.", schema: {$ref: "#/components/schemas/LambdaName"}}
      requestBody:
        required: true
        content:
          multipart/form-data:
            schema:
              type: object
              description: The file, the manifest, or both.
              minProperties: 1
              properties:
                file: {description: "The shared object, source file or zip archive.", type: string, format: binary, contentMediaType: application/octet-stream}
                manifest: {$ref: "#/components/schemas/Manifest"}
          application/json:
            schema: {description: A manifest that names an object., required: [object], allOf: [{$ref: "#/components/schemas/Manifest"}]}
          application/octet-stream:
            schema: {description: "The file itself, with `?name=`.", type: string, format: binary}
          "*/*":
            schema: {description: The same with any other content type.}
      responses:
        "201":
          description: It is running, or a dry run has found it valid.
          content:
            application/json:
              schema: {anyOf: [{$ref: "#/components/schemas/Lambda"}, {$ref: "#/components/schemas/LambdaDryRun"}]}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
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
      summary: Shows a lambda's state, watches, counters and errors.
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
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    patch:
      tags: [lambdas]
      operationId: patchLambda
      summary: Creates a new version with the same file, and changes only the named members of its manifest.
      description: >-
        `null` restores a default. `config` is replaced as a whole, and `permissions` member by member. `name`, `object`,
        `canary`, `renamed_from` and `identity` need an upload. A disabled lambda stays disabled. A request with only
        `from`, `to` and `replace` creates no version, and is also accepted for a stage of a graph.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object}
            example: {order: latest, network: null}
      responses:
        "200": {description: The new version., content: {application/json: {schema: {anyOf: [{$ref: "#/components/schemas/Lambda"}, {$ref: "#/components/schemas/LambdaDryRun"}]}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [lambdas]
      operationId: deleteLambda
      summary: Removes a lambda and its watches. Returns 409 if a graph uses it, unless forced.
      parameters:
        - {name: force, in: query, description: "Also remove the graph stages that use it. Their other stages keep running, and those graphs are `missing` until they are applied again.", schema: {type: boolean, default: false}}
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedName"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/config:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    put:
      tags: [lambdas]
      operationId: configureLambda
      summary: >-
        Creates a new version with the same file and another configuration. If validation fails, the previous version
        keeps running.
      requestBody:
        required: true
        content:
          application/json:
            schema: {description: The configuration passed to the lambda., type: object}
            example: {watch: farm/*/photo}
      responses:
        "200": {description: The lambda is running with the new configuration., content: {application/json: {schema: {$ref: "#/components/schemas/Lambda"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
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
      summary: Lists the signing keys. While there is a key, an upload without a valid signature returns 422.
      responses:
        "200":
          description: The keys.
          content: {application/json: {schema: {type: object, required: [keys], properties: {keys: {type: array, items: {$ref: "#/components/schemas/LambdaKey"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambda-keys/{name}:
    parameters:
      - {name: name, in: path, required: true, schema: {type: string}}
    get:
      tags: [lambdas]
      operationId: getLambdaKey
      summary: Shows a signing key.
      responses:
        "200": {description: The key., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaKey"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [lambdas]
      operationId: putLambdaKey
      summary: Adds a signing key. Adding the first key returns 409 if a lambda exists that it did not sign.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [public_key], properties: {public_key: {description: An Ed25519 public key in PEM. The BEGIN and END lines are optional., type: string}}}
            example: {public_key: MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HA=}
      responses:
        "200": {description: The key was added., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaKey"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [lambdas]
      operationId: deleteLambdaKey
      summary: Removes a signing key. Returns 409 if a lambda is signed with it, unless it is the last key.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedName"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/lambdas/{name}/enable:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: enableLambda
      summary: >-
        Enables a lambda. One that was uploaded only for graphs needs a configuration instead, which also starts it.
      responses:
        "200": {description: The lambda's new state., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaEnabled"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/rollback:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: rollbackLambda
      summary: Restores the previous file and configuration as a new version. A second rollback undoes the first.
      responses:
        "200": {description: The new version., content: {application/json: {schema: {$ref: "#/components/schemas/Lambda"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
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
      summary: >-
        Changes the canary's share of the keys. When its share rises, it keeps the keys that it already has.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: object, required: [share], additionalProperties: false, properties: {share: {$ref: "#/components/schemas/Share"}}}
            example: {share: 0.25}
      responses:
        "200": {description: The current version and the canary., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [lambdas]
      operationId: dropCanary
      summary: Drops the canary. The current version takes over its keys and unfinished events.
      responses:
        "200": {description: The current version., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/promote:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: promoteCanary
      summary: Promotes the canary to the current version. A rollback restores the previous one.
      responses:
        "200": {description: The current version., content: {application/json: {schema: {$ref: "#/components/schemas/CanaryChange"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/replay:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/ParkedKey"
      - $ref: "#/components/parameters/ParkedVersion"
      - $ref: "#/components/parameters/ParkedPins"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: replayLambda
      summary: Runs the current version of the lambda on parked events (its dead-letter queue).
      description: >-
        Responds once the request is committed. Each run reads the store as of its event, and its writes are applied
        exactly once. An event that fails is parked again with the new error. Returns 409 if the event is already being
        replayed or came from a trigger pool.
      responses:
        "200": {description: The number of events that will be replayed., content: {application/json: {schema: {$ref: "#/components/schemas/ParkedCount"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/skip:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/ParkedKey"
      - $ref: "#/components/parameters/ParkedVersion"
      - $ref: "#/components/parameters/ParkedPins"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: skipLambda
      summary: Discards parked events.
      description: Returns 409 if the event is being replayed.
      responses:
        "200": {description: The number of discarded events., content: {application/json: {schema: {$ref: "#/components/schemas/ParkedCount"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/disable:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: disableLambda
      summary: Disables a lambda. It keeps its cursor.
      responses:
        "200": {description: The lambda's new state., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaEnabled"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/cancel-backfill:
    parameters:
      - $ref: "#/components/parameters/LambdaName"
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [lambdas]
      operationId: cancelBackfill
      summary: Ends a lambda's backfill. New events continue.
      responses:
        "200": {description: The lambda's new state., content: {application/json: {schema: {$ref: "#/components/schemas/LambdaEnabled"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/lambdas/{name}/log:
    get:
      tags: [lambdas]
      operationId: followLambdaLog
      summary: Streams new log lines as server-sent events of type `log`, one line each.
      parameters:
        - $ref: "#/components/parameters/LambdaName"
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The stream.
          content:
            text/event-stream:
              schema: {type: string}
              x-events:
                log: {description: "Plain text, not JSON.", type: string}
                error: {$ref: "#/components/schemas/Problem"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /v1/graphs:
    parameters:
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: listGraphs
      summary: Lists the graphs (pipelines of lambdas).
      responses:
        "200":
          description: The graphs, each with the state of its stages.
          content: {application/json: {schema: {type: object, required: [graphs], properties: {graphs: {type: array, items: {$ref: "#/components/schemas/GraphState"}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/graphs/{name}:
    parameters:
      - $ref: "#/components/parameters/GraphName"
      - $ref: "#/components/parameters/Timeout"
    get:
      tags: [lambdas]
      operationId: getGraph
      summary: Shows a graph's document and the state of its stages. The response can be put back unchanged.
      responses:
        "200": {description: The graph., content: {application/json: {schema: {$ref: "#/components/schemas/GraphState"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    put:
      tags: [lambdas]
      operationId: putGraph
      summary: Creates or replaces a graph atomically.
      description: >-
        Each stage is validated with its configuration first. Unchanged stages keep running, a changed stage continues
        from its cursor, and a new stage starts with later writes. To use a newer upload of a lambda, put the graph
        again.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/Graph"}
      responses:
        "200": {description: It is running., content: {application/json: {schema: {$ref: "#/components/schemas/GraphState"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "422": {$ref: "#/components/responses/Unprocessable"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
    delete:
      tags: [lambdas]
      operationId: deleteGraph
      summary: Removes a graph and its stages. The uploaded lambdas remain.
      responses:
        "200": {description: Removed., content: {application/json: {schema: {$ref: "#/components/schemas/RemovedName"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/tokens:
    get:
      tags: [tokens]
      operationId: listTokens
      summary: Lists the stored tokens for all of whose prefixes the caller is admin.
      description: A gateway without a token file responds to all operations on tokens with 409.
      responses:
        "200":
          description: The tokens, oldest first.
          content: {application/json: {schema: {type: object, required: [tokens], properties: {tokens: {type: array, items: {$ref: "#/components/schemas/Token"}}}}}}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
    post:
      tags: [tokens]
      operationId: createToken
      summary: Creates a token. The caller must be admin for each of its prefixes.
      description: If the caller's token is a stored one, the new token ends when that expires or is revoked.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [subject, grants]
              additionalProperties: false
              properties:
                subject: {description: The name of its holder., type: string, minLength: 1, maxLength: 255}
                grants: {type: array, minItems: 1, maxItems: 64, items: {$ref: "#/components/schemas/TokenGrant"}}
                expires_in: {$ref: "#/components/schemas/Lifetime"}
                expires_at: {description: A time instead of `expires_in`., type: [string, integer]}
            example: {subject: barn, grants: ["write:farm/"], expires_in: 90d}
      responses:
        "201": {description: "The token. Only this response has the member `token`.", content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
  /v1/tokens/{id}:
    parameters:
      - {name: id, in: path, required: true, description: The token's ID., schema: {type: string, pattern: "^[0-9a-f]{20}$"}, example: 1a2f6c0de419b7e05c3d}
    delete:
      tags: [tokens]
      operationId: revokeToken
      summary: Revokes a token, its tickets and the tokens that were created with it, and ends their streams.
      responses:
        "200": {description: The token as it was., content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
  /v1/tokens/{id}/expire:
    parameters:
      - {name: id, in: path, required: true, description: The token's ID., schema: {type: string, pattern: "^[0-9a-f]{20}$"}, example: 1a2f6c0de419b7e05c3d}
    post:
      tags: [tokens]
      operationId: expireToken
      summary: Makes a token expire at the given time, by default now, unless it expires earlier.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                expires_in: {$ref: "#/components/schemas/Lifetime"}
                expires_at: {description: A time instead of `expires_in`., type: [string, integer]}
            example: {expires_in: 1h}
      responses:
        "200": {description: The token., content: {application/json: {schema: {$ref: "#/components/schemas/Token"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}
  /v1/whoami:
    get:
      tags: [tokens]
      operationId: getCaller
      summary: Returns the subject and the grants of the caller's token.
      description: A gateway without a token file returns the grant `admin` and no subject.
      responses:
        "200":
          description: The caller.
          content: {application/json: {schema: {type: object, required: [grants], properties: {subject: {type: string}, grants: {type: array, items: {$ref: "#/components/schemas/TokenGrant"}}}}}}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /v1/tickets:
    post:
      tags: [tokens]
      operationId: createTicket
      summary: Creates a short-lived, read-only credential that can be sent as `?ticket=`.
      description: Give either `key` or `prefix`. The ticket lasts 10 minutes by default and an hour at most, and ends with the caller's token.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                key: {type: string, minLength: 1}
                prefix: {description: "Whole path segments; `/` is all keys.", type: string, minLength: 1}
                expires_in: {$ref: "#/components/schemas/Lifetime"}
            example: {prefix: farm/, expires_in: 5m}
      responses:
        "201":
          description: The ticket.
          content: {application/json: {schema: {type: object, required: [ticket, expires_at], properties: {ticket: {type: string}, expires_at: {type: string, format: date-time}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
  /v1/preview:
    parameters:
      - $ref: "#/components/parameters/Timeout"
    post:
      tags: [cluster]
      operationId: preview
      summary: Checks a list of changes without making them, each as if the earlier ones had been made.
      description: >-
        `sluice apply` uses this. Each entry needs the role of its change. A preview runs no code, and does not look at
        stored objects.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [entries]
              additionalProperties: false
              properties:
                entries:
                  type: array
                  maxItems: 2000
                  items:
                    type: object
                    required: [kind, name, value]
                    additionalProperties: false
                    properties:
                      kind: {enum: [quota, pool, object, lambda, graph]}
                      name: {description: "The prefix, key or name, without slashes around it.", type: string}
                      value: {description: "A quota's limits, a pool's policy, `{}` for an object, or the `settings` of a lambda's dry run. A graph has those for each vertex that runs a lambda, with that lambda's name as `image`.", type: object}
            example: {entries: [{kind: pool, name: cams, value: {retention: {age: 1h}}}]}
      responses:
        "200":
          description: Either `pools`, or `refused` and `detail`.
          content:
            application/json:
              schema:
                type: object
                properties:
                  pools: {description: "The pools of the entries, as they would be.", type: array, items: {$ref: "#/components/schemas/Pool"}}
                  refused: {description: The index of an entry that would be refused., type: integer}
                  detail: {description: The reason., type: string}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
        "507": {$ref: "#/components/responses/StorageFull"}

  /v1/cluster:
    get:
      tags: [operation]
      operationId: getCluster
      summary: Shows the nodes, shards, leaders, committed revisions and lag.
      description: >-
        It needs no quorum. If no node responds, it shows the last cluster map that the gateway saw. It returns 503 only
        if the gateway has never reached a node.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The cluster's status.
          content:
            application/json:
              schema:
                type: object
                required: [cluster, level, nodes, shards, map_group]
                properties:
                  cluster: {description: The cluster's identity., type: string}
                  level: {description: The version of the features and stored formats that all nodes support. It rises automatically after an upgrade., type: integer}
                  map_epoch: {type: integer}
                  map_leader: {type: integer}
                  balancing: {description: "Replicas move by bytes, and leaders by load.", type: boolean}
                  generation: {description: 0 at first; each forced recovery raises it., type: integer}
                  restore: {description: "Only during the restore of an image: its state, and what to do.", type: string}
                  map_group: {description: The shard that stores the cluster map., $ref: "#/components/schemas/ShardState"}
                  nodes:
                    type: array
                    items:
                      type: object
                      required: [id, state, reachable, membership]
                      properties:
                        id: {$ref: "#/components/schemas/NodeId"}
                        state: {description: "`silent`: connected but not responding. `unreachable`: not connected.", enum: [up, silent, unreachable]}
                        reachable: {type: boolean}
                        error: {description: "Why the node did not respond, if the gateway knows.", type: string}
                        last_seen_ms: {description: "Only if the node did not respond: the time since its last message to this gateway.", type: integer}
                        version: {description: The node's release., type: string}
                        commit: {description: "The commit that the node was built from, or `unknown`. Reported from 0.6.0 on.", type: string}
                        incarnation: {description: A decimal number that rises with each start of the node., type: string}
                        uptime_ms: {type: integer}
                        peers:
                          description: Its links to the other nodes.
                          type: array
                          items:
                            type: object
                            properties:
                              node: {$ref: "#/components/schemas/NodeId"}
                              connected: {type: boolean}
                              protocol: {description: The version of the peer protocol that the two nodes use., type: integer}
                        figures: {description: "Some of the node's metrics by name, such as `writes`, `reads` and `volatile_bytes`.", type: object, additionalProperties: {type: integer}}
                        log:
                          description: Writes to the write-ahead log since the node started.
                          type: object
                          properties:
                            bytes_written: {description: With headers and padding., type: string}
                            bytes_payload: {type: string}
                            batches: {type: integer}
                            records: {type: integer}
                        devices:
                          description: The memory for lambdas' resources on each device. The first is `cpu`.
                          type: array
                          items: {type: object, properties: {name: {type: string}, budget_bytes: {type: integer}, used_bytes: {type: integer}}}
                        membership: {enum: [joining, up, draining, gone]}
                        absence: {description: "`dead`: absent for so long that its replicas move away. `returned`: back, and waiting for its share of them.", enum: [dead, returned]}
                        low_space: {description: Present if new replicas avoid the node., type: boolean}
                        replace_after_ms: {description: "The absence after which a node counts as dead, as this node knows it; null: never.", type: [integer, "null"]}
                        old_client_ms: {description: The time since the node last refused a gateway or libsluice from before 0.7.0., type: integer}
                        role: {description: A compute node holds no replicas., enum: [storage, compute]}
                        labels: {type: object, additionalProperties: {type: string}, examples: [{gpu: a100, site: barn}]}
                        levels: {description: The lowest and highest `level` that the node last registered., type: array, items: {type: integer}, minItems: 2, maxItems: 2}
                        addresses: {$ref: "#/components/schemas/NodeAddresses"}
                        transport: {description: How the gateway is connected to the node; absent if it is not., enum: [shm, tcp, verbs]}
                        activities:
                          description: The node's pending background work, with stalled activities first and at most 32 of each kind.
                          type: array
                          items: {$ref: "#/components/schemas/Activity"}
                        late:
                          description: "The pools, at most 64, in which the node has committed late readings as a leader since its start."
                          type: array
                          items: {$ref: "#/components/schemas/LateReadings"}
                        behind:
                          description: "Likewise for readings that are backdated one after another, at the pace of their event times."
                          type: array
                          items: {$ref: "#/components/schemas/LateReadings"}
                        scrub: {$ref: "#/components/schemas/NodeScrub"}
                        not_ready: {description: Why the node is not ready; absent if it is., type: string}
                        clock:
                          type: object
                          properties:
                            state: {description: "`skewed`: the node's wall clock disagrees with the cluster's. `unconfirmed`: it has not yet heard a majority.", type: string, enum: [ok, skewed, unconfirmed]}
                            time_ns: {description: The node's cluster time in nanoseconds since 1970., type: string}
                            skew_ms: {description: The node's wall clock minus the cluster's., type: integer}
                            lead_ms: {description: Cluster time minus the cluster's wall clock., type: integer}
                        rebuilding: {description: The node has lost data and does not vote in some shard yet., type: boolean}
                        refill:
                          description: Only while the node is being sent data that it lacks.
                          type: object
                          required: [shards, sent_bytes, left_bytes, bytes_per_second]
                          properties:
                            shards: {description: The number of shards in which it is behind., type: integer}
                            sent_bytes: {description: By the present leaders., type: integer}
                            left_bytes: {description: An estimate., type: integer}
                            bytes_per_second: {type: integer}
                            seconds_left: {description: An estimate. Absent while the node does not gain on the writes., type: integer}
                        generation: {description: The generation that its process belongs to., type: integer}
                        storage:
                          type: object
                          properties:
                            state: {description: "`full`: the node refuses writes until it has free space. `damaged`: it has corrupt data, redirects the affected reads, and rebuilds once all other nodes are healthy.", enum: [ok, full, damaged]}
                            speed: {description: "`slow`: recent syncs typically take 100 ms or more, or one has run for 2 s. `hung`: one has run for 5 s, and the node is not ready.", enum: [ok, slow, hung]}
                            sync_ms: {description: "The time of a typical recent sync, or of the running one if that decides `speed`.", type: integer}
                            room_bytes: {description: What the node can store until it refuses writes., type: string}
                            free_bytes: {description: Free space of the data directory's file system., type: string}
                            total_bytes: {description: The size of that file system., type: string}
                            min_free_bytes: {description: "The free disk space below which the node refuses writes, from its `--free-percent`.", type: string}
                            whole: {description: "The node is healthy: its replicas hold all the data that they should.", type: boolean}
                            conversion:
                              description: Present while the node converts data from before 0.6.0.
                              type: object
                              properties:
                                state: {description: "`indexing` is the last pass of a node of 0.7.0. `paused`: too little space is free. `stopped`: the node found corruption.", enum: [running, indexing, paused, stopped]}
                                percent: {description: The share of the shards' revisions that is done., type: integer, minimum: 0, maximum: 100}
                  shards: {type: array, items: {$ref: "#/components/schemas/ShardState"}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes:
    post:
      tags: [operation]
      operationId: addNode
      summary: Adds a node with the given or the next free ID. Replicas move to it once its process has joined.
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
          description: The node can now join.
          content: &membership_content
            application/json:
              schema: {$ref: "#/components/schemas/Membership"}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes/{id}:
    delete:
      tags: [operation]
      operationId: removeNode
      summary: >-
        Removes a node and moves its replicas to other nodes. Stop its process once its membership is `gone`.
      parameters:
        - $ref: "#/components/parameters/NodeId"
        - $ref: "#/components/parameters/Timeout"
        - {name: force, in: query, description: Remove it even if pools end up with fewer replicas than they require., schema: {type: boolean, default: false}}
        - {name: domain, in: query, description: "Also remove the storage nodes that share its `host` or `zone` label.", schema: {type: string, enum: [node, host, zone], default: node}}
      responses:
        "200":
          description: The removal is in progress or complete.
          content: *membership_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/nodes/{id}/replace:
    post:
      tags: [operation]
      operationId: replaceNode
      summary: Moves all replicas of a node to another node. The old node does not have to be running.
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
          description: The replicas are assigned to the new node. Their data is copied once it has joined.
          content: *membership_content
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/recover:
    post:
      tags: [operation]
      operationId: recoverCluster
      summary: Makes a working cluster from the surviving nodes after a permanent loss of quorum.
      description: >
        Gives up every node that is not in `keep`. Acknowledged writes that only those nodes stored are lost, and so is
        the content of volatile pools. The kept nodes restart. `sluice cluster recover` shows what is at risk first.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [keep, generation]
              properties:
                keep: {type: array, minItems: 1, items: {$ref: "#/components/schemas/NodeId"}}
                generation:
                  description: The cluster's present `generation`, so that a retry cannot start a second recovery.
                  type: integer
                  minimum: 0
      responses:
        "200":
          description: The recovery has begun. It is complete when `GET /v1/cluster` shows this generation.
          content:
            application/json:
              schema:
                type: object
                required: [generation]
                properties:
                  generation: {type: integer}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Conflict"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/balancing:
    post:
      tags: [operation]
      operationId: enableBalancing
      summary: Lets replicas move to emptier disks, and leadership to less busy nodes.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The new setting.
          content: {application/json: {schema: {type: object, required: [balancing], properties: {balancing: {type: boolean}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    delete:
      tags: [operation]
      operationId: disableBalancing
      summary: Stops balancing. Moves that have begun still finish.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200":
          description: The new setting.
          content: {application/json: {schema: {type: object, required: [balancing], properties: {balancing: {type: boolean}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/scrub:
    post:
      tags: [operation]
      operationId: startScrub
      summary: Starts a scrub on all nodes, and does not wait for it.
      description: A node that is running a requested pass continues it. A pass has ended once `last.number` reaches this response's `running.number`.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": {description: The report of each storage node., content: {application/json: {schema: {$ref: "#/components/schemas/ScrubReport"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}
    get:
      tags: [operation]
      operationId: getScrub
      summary: Returns each node's running and last scrub.
      description: It names keys of all pools, so it needs the admin role.
      parameters:
        - $ref: "#/components/parameters/Timeout"
      responses:
        "200": {description: The report of each storage node., content: {application/json: {schema: {$ref: "#/components/schemas/ScrubReport"}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /v1/cluster/transfer:
    post:
      tags: [operation]
      operationId: transferLead
      summary: Transfers leadership of one shard, or of all shards, to another member.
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
                shard: {description: Only this shard; 0 is the cluster map. The default is all shards., type: integer, format: int64, minimum: 0, maximum: 4294967295}
                from: {$ref: "#/components/schemas/NodeId"}
                to: {$ref: "#/components/schemas/NodeId"}
      responses:
        "200":
          description: >-
            The shards whose transfer has started. It omits shards that need no transfer or that have no replica on
            `to`.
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
                        to: {description: The new leader; 0 means any member., type: integer}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "415": {$ref: "#/components/responses/UnsupportedMedia"}
        "429": {$ref: "#/components/responses/Busy"}
        "503": {$ref: "#/components/responses/Unavailable"}
        "504": {$ref: "#/components/responses/Deadline"}

  /healthz:
    get:
      tags: [operation]
      operationId: getHealth
      summary: Liveness probe.
      security: []
      responses:
        "200": {description: The gateway is running., content: {application/json: {schema: {type: object, required: [status], properties: {status: {const: ok}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /readyz:
    get:
      tags: [operation]
      operationId: getReadiness
      summary: Readiness probe. Succeeds if a majority of the nodes responds and has a quorum.
      security: []
      parameters:
        - {name: require, in: query, description: "With `node`, one node that responds is enough.", schema: {enum: [quorum, node], default: quorum}}
      responses:
        "200": {description: The gateway is ready., content: {application/json: {schema: {type: object, required: [status], properties: {status: {const: ready}}}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}
        "503": {$ref: "#/components/responses/Unavailable"}

  /metrics:
    get:
      tags: [operation]
      operationId: getMetrics
      summary: Prometheus metrics of this gateway, the nodes, the lambdas and the graphs.
      description: >-
        docs/operations/monitoring.md lists the metrics. All gateways report the same node, lambda and graph metrics, which are
        missing while the cluster is not ready. Any token can read them, including the names of lambdas and graphs.
      responses:
        "200": {description: The metrics., content: {text/plain: {schema: {type: string}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /openapi.yaml:
    get:
      tags: [operation]
      operationId: getInterface
      summary: Returns this document.
      security: []
      responses:
        "200": {description: The document., content: {application/yaml: {schema: {type: object}}}}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /:
    get:
      tags: [operation]
      operationId: getConsole
      summary: Returns the page of the web console.
      security: []
      responses:
        "200": {description: The page., content: {text/html: {schema: {type: string}}}}
        "304": {description: If-None-Match names this page.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

  /console/{file}:
    get:
      tags: [operation]
      operationId: getConsoleFile
      summary: Returns a script, style sheet or image of the web console. Their names can change in any release.
      security: []
      parameters:
        - {name: file, in: path, required: true, schema: {type: string}, example: app.js}
      responses:
        "200": {description: The file., content: {application/octet-stream: {schema: {type: string, format: binary}}, "*/*": {schema: {description: The file's bytes.}}}}
        "304": {description: If-None-Match names this file.}
        "400": {$ref: "#/components/responses/BadRequest"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "414": {$ref: "#/components/responses/TargetTooLong"}

components:
  securitySchemes:
    bearer: {type: http, scheme: bearer}
    influxHeader: {type: apiKey, in: header, name: Authorization, description: "`Token TOKEN` or `Token USER:TOKEN`."}
    influxBasic: {type: http, scheme: basic, description: The token is the password.}
    influxQuery: {type: apiKey, in: query, name: p, description: "The token. It overrides `Authorization`."}
    ticket: {type: apiKey, in: query, name: ticket, description: "From `POST /v1/tickets`. It can only read objects, and overrides `Authorization`."}

  parameters:
    Key: {name: key, in: path, required: true, description: The key. Slashes may be sent as they are or as %2F., schema: {type: string, minLength: 1, maxLength: 1024}, example: farm/cow2716}
    LambdaName: {name: name, in: path, required: true, schema: {$ref: "#/components/schemas/LambdaName"}, example: shapes}
    ParkedKey: {name: key, in: query, description: Only the events of this key. The default is all parked events., schema: {type: string, minLength: 1}, example: farm/cow1}
    ParkedVersion: {name: version, in: query, description: "With `key`, only the event of this version.", schema: {type: integer, minimum: 1}}
    ParkedPins: {name: pins, in: query, description: "Only for a replay: the schema Pins as JSON text. The events get these versions of resources, and keep them if they are parked again.", schema: {type: string}}
    GraphName: {name: name, in: path, required: true, schema: {type: string, minLength: 1, maxLength: 23}, example: dairy}
    NodeId: {name: id, in: path, required: true, schema: {$ref: "#/components/schemas/NodeId"}, example: 3}
    Version: {name: version, in: query, description: Read this version., schema: {type: integer, minimum: 1}}
    At: {name: at, in: query, description: Read the latest version whose commit timestamp is at or before this time. Waits until the time is closed., schema: {$ref: "#/components/schemas/TimeText"}}
    Clock: {name: clock, in: query, description: "The clock that times refer to: `commit` or `platform` (commit timestamp), or `event` or `object` (event time; the default time is now). A read by event time does not wait, and `Sluice-Closed` says whether its result is final.", schema: {enum: [platform, object, commit, event], default: platform}}
    StepClock: {name: clock, in: query, description: "The clock of the steps and of `from`, `to` and `origin`: `event` or `object` (event time), or `commit` or `platform` (commit timestamp). The default is event time, but commit timestamps for `application/octet-stream`.", schema: {enum: [platform, object, commit, event]}}
    AtClock: {name: clock, in: query, description: "The clock that `at` refers to: `commit` or `platform` (commit timestamp), `event` or `object` (event time; the default time is now) or `source` (commit timestamp at a mirror's source). A read by event time does not wait, and `Sluice-Closed` says whether its result is final. A listing by source time takes no delimiter.", schema: {enum: [platform, object, source, commit, event], default: platform}}
    Member: {name: member, in: query, description: "A member of JSON values: its name, or a JSON pointer such as `/air/celsius`. The default is the value itself.", schema: {type: string, maxLength: 255}}
    SeriesFrom: {name: from, in: query, description: Inclusive start time. The default is all that is retained., schema: {$ref: "#/components/schemas/TimeText"}}
    SeriesTo: {name: to, in: query, description: Inclusive end time., schema: {$ref: "#/components/schemas/TimeText"}}
    SeriesAt: {name: at, in: query, description: "Ignore versions that were committed after this time, whatever the clock. The default is now. A cursor keeps it.", schema: {$ref: "#/components/schemas/TimeText"}}
    Step: {name: step, in: query, required: true, description: "The length of a step, with one of the units `ns`, `us`, `ms`, `s`, `m`, `h` and `d`. It can also be whole weeks (`w`, from Monday), months (`mo`) or years (`y`), or the local times at which shifts start, such as `06:00,14:00,22:00`.", schema: {type: string}, example: 1h}
    StepOrigin: {name: origin, in: query, description: "A time at which a step starts. The default is the start of 1970 in the time zone.", schema: {$ref: "#/components/schemas/TimeText"}}
    StepZone: {name: time_zone, in: query, description: "The steps follow the clocks of this zone: a name of tzdata, or an offset such as `+05:30`. The default is UTC.", schema: {type: string}, example: Europe/Berlin}
    StepResets: {name: resets, in: query, description: "With `increase`: which falls are resets to 0. `auto`, the default, ignores glitches, and `never` suits a meter that can run backward.", schema: {type: string, enum: [auto, always, never]}}
    StepStates: {name: states, in: query, description: "Instead of statistics, give the time in each state. A state lasts until the next reading.", schema: {type: boolean, default: false}}
    StepIncrease: {name: increase, in: query, description: "Also compute the increase of a counter.", schema: {type: boolean, default: false}}
    StepGaps: {name: gaps, in: query, description: "If versions after `from` have been removed, mark the series as `incomplete`, instead of 410.", schema: {type: boolean, default: false}}
    BulkBackfill: {name: backfill, in: query, description: "The records are history, so the nodes do not report them as late. It needs the admin role for the keys.", schema: {type: boolean, default: false}}
    BulkReplace: {name: replace, in: query, description: "Records supersede their key's other readings of the same event time.", schema: {type: boolean, default: false}}
    BulkEvict: {name: evict, in: query, description: "Store old records even if retention then removes newer readings, instead of leaving them out or returning 422.", schema: {type: boolean, default: false}}
    PointUser: {name: u, in: query, description: "Ignored, because the token names its subject.", schema: {type: string}}
    PointPrecision: {name: precision, in: query, description: "The unit of the timestamps: `ns` or `n`, `us` or `u`, `ms`, `s`, `m` or `h`. By default they are bare event times.", schema: {type: string}, example: s}
    StepLimit: {name: limit, in: query, description: Maximum number of steps in a page., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
    MirrorPrefix: {name: prefix, in: query, required: true, description: The mirror's folder in this cluster., schema: {type: string}, example: sites/north/}
    MirrorEnd: {name: name, in: query, required: true, description: "The mirror's name in this cluster, as NAME@ID.", schema: {type: string}}
    MirrorStep: {name: step, in: query, required: true, description: "`open` creates or updates this cluster's end, `page` transfers versions, and `close` removes the end.", schema: {enum: [open, page, close]}}
    Since: {name: since, in: query, description: "The version that the client has, as in its ETag. The response is a patch from that version if the patch is less than half the size of the value. Its format is that of the pool's delta codec, `application/vnd.sluice.append` or `application/zstd` (`zstd -d --patch-from=OLD`). Otherwise the response is the whole value, without Sluice-Since.", schema: {type: string, pattern: "^([1-9][0-9]*[.])?[1-9][0-9]*$"}}
    Consistency: {name: consistency, in: query, description: "`stable` is a follower read: any replica serves it, and it may be stale.", schema: {enum: [linearizable, stable], default: linearizable}}
    Offset: {name: offset, in: query, description: "Where in the upload the body begins: a multiple of its `chunk_size`, or, without a body, the number of bytes stored.", schema: {type: integer, format: int64, minimum: 0, maximum: 17179869184, default: 0}}
    Cursor: {name: cursor, in: query, description: The cursor from the previous page., schema: {type: string}}
    Ack: {name: ack, in: query, description: "The minimum durability before the response: `persisted` (on a quorum's disks) or `delivered` (in a quorum's memory). The default is `persisted`. A volatile pool never waits for disks. In a persistent pool, `delivered` responds with `durable: false`: the write is lost if a replica of that quorum crashes before its disk has it and a new leader is elected by replicas without it. Nothing sees the write until it is on disk, and linearizable reads wait for that. Writes whose outcome the leader cannot predict, such as conditional ones, wait for the disks anyway.", schema: {enum: [persisted, delivered]}}
    Timeout: {name: Sluice-Timeout, in: header, description: "The timeout, such as `250ms` or `2s`; at most 60 s. It counts from the start of the request. The default is 5 s from the end of the body, and for each step of a bulk write or on a large object. It is 30 s to change a pool or a mirror, put a hold, delete a prefix, a lambda or a graph, or replay or skip parked events, and 60 s to upload, configure or roll back a lambda or to put a graph.", schema: {type: string, pattern: "^[0-9]+(\\.[0-9]{1,3})?(ms|s|m)$"}, example: 250ms}
    ProcessingTimeout: {name: Sluice-Processing-Timeout, in: header, description: "Like Sluice-Timeout, but it counts from the end of the body, and takes precedence. Every operation accepts it.", schema: {type: string}}
    After: {name: Sluice-After, in: header, description: "Reflect all writes up to this time, such as the Sluice-Time of a response from another gateway.", schema: {$ref: "#/components/schemas/TimeText"}}
    AcceptDatetime: {name: Accept-Datetime, in: header, description: Read as of the end of this second (RFC 7089)., schema: {type: string}, example: "Mon, 23 Nov 2026 02:40:00 GMT"}
    Range: {name: Range, in: header, description: "One range of bytes: `bytes=0-99`, `bytes=100-`, `bytes=-100`.", schema: {type: string}, example: bytes=0-99}
    IfRange: {name: If-Range, in: header, description: Apply Range only to this version; otherwise return the whole value., schema: {type: string}}
    IfMatch: {name: If-Match, in: header, description: "`*`, or entity tags, one of which must match the latest version.", schema: {type: string}, example: "\"3\""}
    IfNoneMatch: {name: If-None-Match, in: header, description: "`*`, or entity tags, none of which may match the latest version.", schema: {type: string}, example: "*"}
    IfModifiedSince: {name: If-Modified-Since, in: header, schema: {type: string}}
    IfUnmodifiedSince: {name: If-Unmodified-Since, in: header, schema: {type: string}}
    IdempotencyKey: {name: Idempotency-Key, in: header, description: "A retry with the same key is applied once and gets the first response. Keys are remembered for at least 15 minutes. Reusing a key for a different request returns 422. With this header, a condition must be one entity tag or `*`.", schema: {type: string, minLength: 1, maxLength: 255}}
    ObjectTime: {name: Sluice-Object-Time, in: header, description: "The event time, such as when a sensor took the reading.", schema: {$ref: "#/components/schemas/TimeText"}}
    Labels: {name: Sluice-Labels, in: header, description: "The version's labels, as `name=value` pairs between commas with percent-encoded values. The limits are those of the schema `Labels`. A patch without this header keeps the object's labels, and one with it replaces them all.", schema: {type: string}, example: "cow=2716, name=Zo%C3%AB"}
    Label: {name: label, in: query, description: "Only versions whose labels meet all of these requirements: `name=value`, `name!=value`, `name` or `!name`. At most 1,024 bytes in all. A watch still sends every delete. A page can be empty and have a cursor.", schema: {type: array, maxItems: 32, items: {type: string}}, example: [cow=2716]}
    ContentDigest: {name: Content-Digest, in: header, description: "Digests of the body (RFC 9530), such as `sha-256=:BASE64:`. The gateway checks `sha-256`, `sha-512` and `md5`, and ignores other algorithms.", schema: {type: string}}
    ContentMD5: {name: Content-MD5, in: header, description: The MD5 of the body in base64 (RFC 1864)., schema: {type: string}}
    Traceparent: {name: traceparent, in: header, description: "A W3C trace context. It is stored with the version, sent to watchers and inherited by lambdas' writes. It is ignored if it is malformed or repeated, or if the content type is longer than 229 bytes.", schema: {type: string}, example: 00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01}

  headers:
    ETag: {description: "`\"VERSION\"`; `\"EPOCH.VERSION\"` after a restore, a pool removal, or a volatile pool's loss of memory. A tag never stands for two values of a key.", schema: {type: string, pattern: "^\"([0-9]+\\.)?[0-9]+\"$"}}
    Version: {schema: {type: integer}}
    Revision: {schema: {type: integer}}
    Time: {description: The version's commit timestamp., schema: {type: string, format: date-time}}
    CutTime: {description: The timestamp of the cut that was read., schema: {type: string, format: date-time}}
    ObjectTime: {description: "The version's event time, if it differs from the commit timestamp.", schema: {type: string, format: date-time}}
    Closed: {description: "With `clock=object`, `true` if the result is final.", schema: {enum: ["true", "false"]}}
    Since: {description: "The body is a patch from this version, in one of the formats of PATCH.", schema: {type: integer}}
    LastModified: {schema: {type: string}}
    MementoDatetime: {description: Present if a version was requested by number or time., schema: {type: string}}
    Link: {description: "With Memento-Datetime, a link to the object itself.", schema: {type: string}}
    ContentRange: {schema: {type: string}}
    RetryAfter: {description: Seconds., schema: {type: integer, minimum: 1}}
    Allow: {schema: {type: string}}
    IdempotencyReplayed: {description: This repeats the response to an earlier request with the same Idempotency-Key., schema: {const: "true"}}
    Labels: {description: "The version's labels, if it has any: `name=value` pairs between commas, with percent-encoded values.", schema: {type: string}}
    Traceparent: {description: The trace context that was stored with the version., schema: {$ref: "#/components/schemas/Traceparent"}}

  responses:
    BadRequest: {description: The request is malformed or not supported., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}, example: {type: about:blank, title: the request is malformed, status: 400, code: invalid_argument, detail: the query parameter "foo" is not known here}}}}
    Unauthenticated: {description: A valid token is required., headers: {WWW-Authenticate: {schema: {type: string}}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Forbidden: {description: "The token, Host or Origin is not allowed to do this, or a mirror writes the key.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    NotFound: {description: "It does not exist (`not_found`), or it is deleted (`deleted`, with the tombstone's Sluice-Version).", headers: {Sluice-Version: {$ref: "#/components/headers/Version"}, Sluice-Time: {$ref: "#/components/headers/CutTime"}, Sluice-Closed: {$ref: "#/components/headers/Closed"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    TriggerPool: {description: "The key is in a trigger pool, which stores nothing (`trigger_pool`).", headers: {Allow: {$ref: "#/components/headers/Allow"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Conflict: {description: "The request conflicts with the current state. For a batch that spans shards, the error lists each key's shard.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Gone: {description: "Removed by retention or a purge, or a cursor from before a restore or a pool removal (`gone`); or from a lost epoch of a volatile pool (`epoch_lost`).", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    ConditionFailed: {description: "The condition does not hold; nothing was changed.", headers: {ETag: {$ref: "#/components/headers/ETag"}, Sluice-Version: {$ref: "#/components/headers/Version"}, Sluice-Time: {$ref: "#/components/headers/CutTime"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    TooLarge: {description: The request exceeds the limit that `detail` names., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    TargetTooLong: {description: The path and query exceed 6 KiB., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    UnsupportedMedia: {description: The content type is not supported here., content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    RangeNotSatisfiable: {description: The range is malformed or outside the value., headers: {Content-Range: {$ref: "#/components/headers/ContentRange"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Unprocessable: {description: "Well-formed but refused, such as a reused Idempotency-Key, a patch that does not apply, or a lambda that does not load.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Busy: {description: "Backpressure (`busy`), or a quota's request rate is exceeded (`rate_limited`). Nothing was applied; retry later.", headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Unavailable: {description: No quorum is reachable. Nothing was applied., headers: {Retry-After: {$ref: "#/components/headers/RetryAfter"}}, content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    Deadline: {description: "The timeout expired (`deadline_exceeded`), or it is unknown whether the write was applied (`outcome_unknown`).", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}
    InfluxHealth: {description: The gateway is running., content: {application/json: {schema: {type: object, required: [name, status, version], properties: {name: {type: string}, message: {type: string}, status: {enum: [pass]}, checks: {type: array, items: {type: object}}, version: {type: string}}}}}}
    StorageFull: {description: "The disk, or the memory for volatile pools, is full (`storage_full`), or the write would exceed a quota (`quota_exceeded`). Nothing was applied.", content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}}

  # Two spellings serve client generators. Some take an allOf of one reference for an alias and drop the properties beside
  # it, hence the second member {type: object}. Some need a type beside a boolean const.
  schemas:
    Lifetime: {description: How long from now., type: string, pattern: "^[0-9]+(ms|s|m|h|d|w|y)$"}
    TokenGrant: {description: "A role for all keys, or ROLE:PREFIX.", type: string, pattern: "^(metrics|read|write|admin)(:.+)?$"}
    Token:
      type: object
      required: [id, subject, grants, created_at, created_by, expired]
      properties:
        id: {type: string}
        subject: {type: string}
        grants: {type: array, items: {$ref: "#/components/schemas/TokenGrant"}}
        created_at: {type: string, format: date-time}
        created_by: {description: The subject of the token that created it., type: string}
        parent: {description: "The ID of that token, if it is a stored one.", type: string}
        expires_at: {description: Absent if it never expires., type: string, format: date-time}
        expired: {type: boolean}
        token: {description: The secret to send as a bearer token., type: string}
    Upload:
      type: object
      required: [upload, offset, chunk_size]
      properties:
        upload: {description: Its ID., type: string}
        offset: {description: The number of bytes stored., type: integer, format: int64, minimum: 0}
        chunk_size: {type: integer}
    QuotaLimits:
      description: Null removes a limit. An omitted one stays as it is, and is unlimited in a new quota.
      type: object
      additionalProperties: false
      properties:
        bytes: {description: "Of all retained versions, each with 128 bytes more: a number, or a size such as `10G`.", type: [integer, string, "null"], minimum: 0, maximum: 9007199254740992}
        objects: {description: Keys that are not deleted., type: [integer, string, "null"], pattern: "^[0-9]+$", minimum: 0, maximum: 9007199254740992}
        shards: {description: Of the pools at and below the prefix., type: [integer, string, "null"], pattern: "^[0-9]+$", minimum: 0, maximum: 9007199254740992}
        rate: {description: Requests per second at each gateway., type: [integer, string, "null"], pattern: "^[0-9]+$", minimum: 1, maximum: 1000000000}
    Quota:
      type: object
      required: [prefix, state, used, refused]
      properties:
        prefix: {type: string}
        bytes: {type: integer, minimum: 0}
        objects: {type: integer, minimum: 0}
        shards: {type: integer, minimum: 0}
        rate: {type: integer, minimum: 1}
        state: {description: "While it is `counting`, `used` is a lower bound.", enum: [live, counting]}
        used: {type: object, required: [bytes, objects, shards], properties: {bytes: {type: integer}, objects: {type: integer}, shards: {type: integer}}}
        refused: {description: Writes that the running nodes have refused for each limit., type: object, required: [bytes, objects], properties: {bytes: {type: integer}, objects: {type: integer}}}
    Input:
      type: object
      required: [name, kind, state, every_ms, since, since_ns]
      properties:
        name: {type: string}
        kind: {enum: [camera, bridge, backup, job, sensor]}
        state: {enum: [ok, silent, dismissed]}
        every_ms: {type: integer}
        since: {description: When it entered this state., type: string, format: date-time}
        since_ns: {type: string}
        last_seen: {description: "Its last sign of life. Absent while it is ok, or if it is unknown.", type: string, format: date-time}
        last_seen_ns: {type: string}
        error: {description: The cause that a silent input has given., type: string}
    Inputs:
      type: object
      required: [inputs, ok, silent, dismissed, warnings]
      properties:
        inputs: {description: Sorted by name., type: array, items: {$ref: "#/components/schemas/Input"}}
        ok: {type: integer}
        silent: {type: integer}
        dismissed: {type: integer}
        warnings: {description: "Expectations with keys that are not monitored, and up to 20 notices that cannot be written.", type: array, items: {type: string}}
    Rule:
      type: object
      additionalProperties: false
      required: [watch]
      properties:
        watch: {type: string, description: "A key or a prefix, with at most one `*` for a part of a segment."}
        member: {type: string, description: A name or a JSON pointer. The default is the whole value.}
        above: {type: number}
        below: {type: number}
        equals: {type: [string, number, boolean]}
        for: {type: [string, integer], description: How long the condition must hold.}
        cooldown: {type: [string, integer], description: How long it must not hold before the episode ends.}
        keep: {type: object, additionalProperties: {type: [string, integer]}, description: "For each prefix, how much to save before and after the start."}
        webhook: {type: string}
        console: {type: string, description: The gateway's URL for the link in a page.}
    RuleStatus:
      type: object
      required: [name, rule, state]
      properties:
        name: {type: string}
        rule: {$ref: "#/components/schemas/Rule"}
        hides_webhook: {type: boolean, description: "The rule has one, which only an admin of all keys sees."}
        state: {enum: [starting, catching_up, live]}
        keys: {type: integer, description: That it watches.}
        waiting_pages: {type: integer, description: That the webhook has failed to take.}
        webhook_error: {type: string}
        error: {type: string}
    Alert:
      type: object
      required: [id, rule, key, state, text, start, start_ns, cause, evidence]
      properties:
        id: {type: string, description: The key of its object.}
        rule: {type: string}
        key: {type: string, description: The watched key.}
        member: {type: string}
        state: {enum: [open, closed, retracted]}
        text: {type: string}
        start: {type: string, format: date-time}
        start_ns: {type: string}
        end: {type: string, format: date-time}
        end_ns: {type: string}
        cause:
          type: object
          description: The first reading that met the condition.
          required: [key, version, time_ns]
          properties: {key: {type: string}, version: {type: integer}, time_ns: {type: string}, value: {type: number}}
        evidence: {type: string, description: The prefix of what `keep` has saved.}
        page: {enum: [due, sent]}
        verdict: {type: boolean, description: Its mark.}
    Expectation:
      type: object
      required: [prefix]
      properties:
        prefix: {type: string}
        every_ms: {type: integer}
        notify: {type: string}
    MirrorDefinition:
      description: A new mirror needs `prefix`, and either `to` or `from`. Durations have a unit, as in `10s`. Sizes are bytes, or have a unit, as in `500kB`.
      type: object
      additionalProperties: false
      properties:
        prefix: {description: The folder at the source; not the root., type: string, minLength: 1, maxLength: 256}
        into: {description: The folder at the target. The default is `prefix`., type: string, minLength: 1, maxLength: 256}
        to: {description: The URL of the target's gateway. This cluster is the source., type: string}
        from: {description: The URL of the source's gateway. This cluster is the target., type: string}
        token: {description: A token of the other cluster., type: string, writeOnly: true}
        ca: {description: "CA certificates to trust for the URL, in PEM. The default is the system's.", type: string, maxLength: 16384, writeOnly: true}
        resume: {description: "Accept a target prefix that has objects of the same source. As the only member, it starts an existing mirror again after a restore, and the target keeps the keys that a restored source lacks.", type: boolean, default: false}
        paused: {description: "Store a new mirror without calling the other cluster, as a restore does.", type: boolean, default: false}
        dry_run: {description: "Check the definition, and if it differs from the stored one, that the other gateway accepts the token. Change nothing.", type: boolean, default: false}
        replaces: {description: "With `paused`: the other cluster's end, NAME@ID, that resuming removes.", type: string, writeOnly: true}
        history: {description: "If false, begin with the present objects.", type: boolean, default: true}
        glob: {description: Only source keys that match., type: string}
        label: {description: "Only puts whose labels meet all of these requirements: `name=value`, `name!=value`, `name` or `!name`.", type: array, maxItems: 32, items: {type: string}}
        content_type: {description: Only puts of this content type., type: string}
        max_size: {description: Only puts of at most this size., type: [integer, string], minimum: 0}
        events: {description: "`put` sends no deletes.", enum: [put]}
        every: {description: "Only each key's last version in each interval, of 10 ms to 1 day.", type: string}
        one_in: {description: Only every Nth version of a key., type: integer, minimum: 1}
        bandwidth: {description: At most this many bytes a second., type: [integer, string], minimum: 8000}
        heartbeat: {description: "How often an idle mirror calls the other cluster, from 100 ms to 1 hour.", type: string, default: 1s}
        hold_age: {description: The source keeps unsent history up to this age in spite of its retention., type: string, default: 7d}
        hold_bytes: {description: The source keeps up to this much unsent history in each pool., type: [integer, string], minimum: 0, default: 10GiB}
    MirrorDryRun:
      type: object
      required: [name, changes, options]
      properties:
        name: {type: string}
        changes: {description: What differs from the stored mirror., type: array, items: {enum: [url, token, ca, options]}}
        options: {type: object, additionalProperties: true}
    Mirror:
      type: object
      required: [name, role, prefix, into, state, lag_seconds, versions, bytes, gap_count, gaps, options]
      properties:
        name: {description: NAME@ID if the other cluster runs the mirror., type: string}
        role: {description: This cluster's end., enum: [source, target]}
        prefix: {description: The folder at the source., type: string}
        into: {description: The folder at the target., type: string}
        url: {description: The other cluster's gateway. Absent if that cluster runs the mirror., type: string}
        state: {description: "`behind`: the lag is more than 10 s beyond two heartbeats and `every`.", enum: [starting, current, behind, failing, paused]}
        closed: {description: The source time up to which everything has arrived. Absent until there is one., type: string, format: date-time}
        closed_ns: {type: string, pattern: "^[0-9]+$"}
        activity: {$ref: "#/components/schemas/Activity"}
        lag_seconds: {description: This cluster's time minus `closed`., type: number}
        versions: {description: Versions sent., type: integer, minimum: 0}
        bytes: {description: Bytes sent., type: integer, minimum: 0}
        warning: {description: At a source whose target could not apply corrections or store marks., type: string}
        gap_count: {type: integer, minimum: 0}
        gaps:
          description: Spans of source time whose versions may be missing. Beyond 16, the oldest are merged.
          type: array
          items:
            type: object
            required: [from, from_ns, to, to_ns]
            properties:
              from: {type: string, format: date-time}
              from_ns: {type: string, pattern: "^[0-9]+$"}
              to: {type: string, format: date-time}
              to_ns: {type: string, pattern: "^[0-9]+$"}
              pools: {description: The source's pools that lack versions. Without it any pool may., type: array, items: {type: string}}
              lost: {description: The key of the gap's last version whose value was corrupt., type: string}
        start:
          description: The history that the source already lacked when the mirror began. It does not count as a gap.
          type: object
          required: [to, to_ns]
          properties:
            to: {type: string, format: date-time}
            to_ns: {type: string, pattern: "^[0-9]+$"}
            pools: {description: As in a gap., type: array, items: {type: string}}
        error: {description: Why it is failing; only in the cluster that runs it., type: string}
        options: {description: "The options of its definition, without `token` and `ca`.", type: object, additionalProperties: true}
    NodeId: {description: A node ID., type: integer, minimum: 1, maximum: 63}
    Activity:
      description: Background work that is pending. An idle activity or a current mirror has none.
      type: object
      required: [kind, no_progress_ms, waits_for, stalled]
      properties:
        kind: {description: "`lambda`, `backfill`, `timers`, `retention`, `expiry`, `collection`, `replacement`, `shrink`, `catch_up`, `repair`, `scrub` or `mirror`. Later releases may add kinds.", type: string}
        lambda: {type: string}
        shard: {type: integer, minimum: 0}
        no_progress_ms: {description: The time since it last advanced or got work., type: integer, minimum: 0}
        waits_for: {description: A description for people., type: string}
        stalled: {type: boolean}
    ScrubReport:
      type: object
      required: [nodes]
      properties:
        nodes: {type: array, items: {$ref: "#/components/schemas/NodeScrub"}}
    LateReadings:
      type: object
      required: [pool, count, key, late_by_ms, age_ms]
      properties:
        pool: {type: string}
        count: {type: integer}
        key: {description: Of the last such reading., type: string}
        late_by_ms: {description: From its event time to its commit., type: integer}
        age_ms: {description: Since its commit., type: integer}
    NodeScrub:
      description: The cluster's status omits `id`, `state` and the findings.
      type: object
      properties:
        id: {$ref: "#/components/schemas/NodeId"}
        state: {description: "`unsupported`: the node runs an earlier release.", type: string, enum: [up, unreachable, unsupported]}
        interval_ms: {description: 0 if the node scrubs only on request., type: integer}
        shards: {description: The number of replicas on the node., type: integer}
        corrupt_shards: {description: Shards with a known corrupt value on this node., type: array, items: {type: integer}}
        divergent_shards: {description: Shards in which this node has found divergent versions., type: array, items: {type: integer}}
        running: {$ref: "#/components/schemas/ScrubPass"}
        last: {$ref: "#/components/schemas/ScrubPass"}
    ScrubPass:
      type: object
      required: [number]
      properties:
        number: {type: integer}
        requested: {description: False for a scheduled pass., type: boolean}
        started_ns: {type: string}
        ended_ns: {description: 0 while it runs., type: string}
        bytes: {description: Bytes verified., type: integer}
        versions: {description: Versions checked in the index., type: integer}
        shards_done: {type: integer}
        repaired_entries: {type: integer}
        rebuilt_replicas: {type: integer}
        corrupt_versions: {description: Versions that could not be repaired., type: integer}
        divergent_versions: {description: Versions that are missing or different on another replica., type: integer}
        incomplete_shards: {description: Shards of which not all replicas could be checked., type: integer}
        unreadable_tables: {description: Tables that could not be read for another reason than corruption., type: integer}
        database_corrupt: {description: The pass ended early because the index is corrupt., type: boolean}
        findings:
          description: About the first 1,000 problems, with at most 100 incomplete shards.
          type: array
          items:
            type: object
            required: [kind, shard, nodes]
            properties:
              kind: {type: string, enum: [corrupt, divergent, incomplete]}
              shard: {type: integer}
              nodes: {description: "The nodes whose copy is corrupt, different or unchecked.", type: array, items: {type: integer}}
              key: {type: string}
              version: {type: integer}
              revision: {description: Names a corrupt log entry that has no version. It counts as one corrupt version., type: integer}
              chunk_of: {description: The key under which the large object with this chunk was uploaded., type: string}
    NodeAddresses:
      description: The node's addresses. A node reports them itself when it joins.
      type: array
      items: {type: string, maxLength: 255, pattern: "^(tcp|shm):"}
      examples: [["tcp:10.0.0.4:7000"]]
    ShardState:
      type: object
      required: [id, epoch, leader, moving, replicas]
      properties:
        id: {type: integer}
        pool: {type: string}
        kind: {enum: [persistent, volatile, trigger]}
        epoch: {type: integer}
        leader: {description: "The leader's node ID, or 0 if there is none.", type: integer}
        state:
          description: >-
            `under_replicated`: it has a leader, but fewer replicas follow it than the cluster map places.
            `no_leader`: a majority of its voters responds, but none leads. `no_quorum`: no majority responds.
          enum: [ok, under_replicated, no_leader, no_quorum]
        ballot: {description: "The leader's ballot, which rises with every election and transfer of leadership. Absent without a leader.", type: string}
        moving: {description: A reconfiguration is in progress., type: boolean}
        bytes: {description: "Roughly the disk space that one replica needs. It can be minutes old, and is absent for small shards and on a single node.", type: string}
        stable: {type: string}
        replicas:
          type: array
          items:
            type: object
            required: [node, role, wanted]
            properties:
              node: {$ref: "#/components/schemas/NodeId"}
              role: {description: "leader, follower, candidate, learner or unreachable.", type: string}
              wanted: {description: The cluster map places a replica on this node., type: boolean}
              misplaced: {description: "Only if the node does not match the pool's selector, and no matching node is free.", type: boolean}
              member: {description: The replica is a voter according to the leader's log., type: boolean}
              learner: {description: The replica is catching up and does not vote., type: boolean}
              stable: {type: string}
              last: {type: string}
              applied: {type: string}
              purged_keys: {description: "The keys that count toward the shard's limit of 32,768 purged keys, if any.", type: string}
              restored_ns: {description: "The commit timestamp that a restore has reached in this shard, if any.", type: string}
              retention_epoch: {description: "In a restored shard's leader, the latest `map_epoch` whose retention it has applied to the restored versions.", type: string}
              cutoffs:
                description: Retention's committed cutoffs, by the folder of each shared pool, and by the empty string for other keys. Of its versions up to `time_ns`, a key keeps the last `count`.
                type: object
                additionalProperties:
                  type: array
                  items: {type: object, required: [time_ns, count], properties: {time_ns: {type: string}, count: {type: string}}}
              lag: {description: The number of committed entries that this replica lacks., type: integer}
    Membership:
      type: object
      required: [node, state, shards_moving]
      properties:
        node: {$ref: "#/components/schemas/NodeId"}
        state: {description: "`joining`: added, but its process has not connected. `up`: a member. `draining`: its replicas are moving away. `gone`: it holds nothing and can be stopped.", enum: [joining, up, draining, gone]}
        shards_moving: {description: The number of shards that are being reconfigured., type: integer}
        replaces: {$ref: "#/components/schemas/NodeId"}
    TimeText:
      description: "A date and time with a zone; or Unix time with a unit (s, ms, us, ns), as decimal seconds, or as whole nanoseconds."
      type: string
      examples: ["2026-11-23T02:40:00.5Z", "2026-11-23 03:40+0100", "1795401600500ms", "1795401600500000000"]
    Warning: {description: "The write was applied, but it is late. The same as the Sluice-Warning header.", type: string}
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
        code: {description: A stable identifier for programs., enum: [invalid_argument, unauthenticated, forbidden, not_found, deleted, method_not_allowed, conflict, gone, epoch_lost, condition_failed, too_large, unsupported_media_type, range_not_satisfiable, unprocessable, idempotency_mismatch, busy, unavailable, deadline_exceeded, outcome_unknown, storage_full, trigger_pool, quota_exceeded, rate_limited, not_leader, stale_map, again, closed, corrupt, io_error, out_of_memory, version_unsupported, internal]}
        detail: {description: The error message., type: string}
        error: {description: "For a write of line protocol: `detail`, under InfluxDB 1's name.", type: string}
        message: {description: "For a write of line protocol: `detail`, under InfluxDB 2's name.", type: string}
        version: {description: The version that caused the error., type: integer}
        reason: {description: Why a call whose write was applied has no result., enum: [failed, skipped, disabled, no_result, unknown, overloaded, gone, timeout]}
        lambda: {description: "With `reason`: the lambda, if the token may manage it.", type: string}
        keys: {description: "For a batch that spans shards: each key's shard.", type: array, items: {type: object, properties: {key: {type: string}, shard: {type: integer}}}}
        affinity: {description: "For such a batch: a pool's `affinity` that would keep its keys in one shard.", type: string}
    Labels:
      description: >-
        User metadata of a version; left out if it has none. Names and values have at most 1,024 bytes in all, counting
        two more for each label. Values have no control characters. A version has at most
        32, and beyond these limits the `sluice/source-time` that a mirror adds.
      type: object
      maxProperties: 33
      propertyNames: {pattern: "^[A-Za-z0-9][A-Za-z0-9._/-]{0,62}$"}
      additionalProperties: {type: string}
    Facts:
      type: object
      required: [key, version, revision, shard, size, time, time_ns]
      properties:
        key: {type: string}
        version: {type: integer, minimum: 1}
        epoch: {description: "Present once the key's version numbers have started again; see ETag. Compare it for equality only.", type: integer, minimum: 2}
        revision: {type: integer, minimum: 1}
        shard: {type: integer}
        size: {type: integer, minimum: 0}
        content_type: {type: string}
        content_encoding: {description: Present if the value was put with one., type: string}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        object_time: {$ref: "#/components/schemas/Time"}
        object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        late: {description: "In the response to a write: its event time was final already. In a read: an earlier release has stored it as late.", type: boolean, const: true}
        traceparent: {$ref: "#/components/schemas/Traceparent", description: "The trace context of the write, if it had one."}
        labels: {$ref: "#/components/schemas/Labels"}
        deleted: {type: boolean}
        data: {description: The value in base64., type: string, contentEncoding: base64}
        lost: {description: The value is corrupt on all replicas., type: boolean, const: true}
    StreamedVersion:
      description: A version in a stream. A stream's `x-line` is the schema of each line, and `x-events` has the schema of each event's data.
      allOf: [{$ref: "#/components/schemas/Facts"}, {type: object}]
      properties:
        truncated: {description: "`data` is left out, because the value is too large or lost.", type: boolean, const: true}
        url: {description: "With `truncated`: the path of the value.", type: string}
    PrefixHistoryLine:
      oneOf:
        - allOf: [{$ref: "#/components/schemas/StreamedVersion"}]
          required: [cursor]
          properties:
            cursor: {description: Resumes the history after this version., type: string}
        - type: object
          required: [gap]
          properties:
            gap: {$ref: "#/components/schemas/Gap"}
    TriggerEvent:
      type: object
      required: [key, shard, size, time, time_ns]
      not: {required: [version]}
      properties:
        key: {type: string}
        shard: {type: integer}
        size: {type: integer, minimum: 0}
        content_type: {type: string}
        content_encoding: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        object_time: {$ref: "#/components/schemas/Time"}
        object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        traceparent: {$ref: "#/components/schemas/Traceparent"}
        labels: {$ref: "#/components/schemas/Labels"}
        data: {description: The value in base64., type: string, contentEncoding: base64}
    Progress:
      type: object
      required: [closed_ns]
      properties:
        closed_ns: {$ref: "#/components/schemas/Nanoseconds"}
    Written:
      allOf: [{$ref: "#/components/schemas/Facts"}, {type: object}]
      required: [object_time, object_time_ns]
      properties:
        durable: {description: "Present only if the write is not on a quorum's disks: in a volatile pool, or with `ack=delivered`, whose version and timestamp are provisional.", type: boolean, const: false}
        warning: {$ref: "#/components/schemas/Warning"}
    Dispatched:
      type: object
      required: [key, shard, time, time_ns]
      additionalProperties: false
      properties:
        warning: {$ref: "#/components/schemas/Warning"}
        key: {type: string}
        labels: {$ref: "#/components/schemas/Labels"}
        shard: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
    Listing:
      type: object
      required: [objects, prefixes, at, at_ns]
      properties:
        objects: {type: array, items: {$ref: "#/components/schemas/Facts", anyOf: [{required: [content_type]}, {required: [deleted]}]}}
        prefixes: {type: array, items: {type: string}}
        at: {$ref: "#/components/schemas/Time"}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        closed: {description: The same as the Sluice-Closed header., type: boolean}
        cursor: {description: The cursor for the next page; absent on the last page., type: string}
        watch_cursor: {description: A cursor from which a watch continues without a gap., type: string}
        gaps: {type: array, items: {$ref: "#/components/schemas/Gap"}}
    Gap:
      description: A pool whose versions up to a time may be missing from the result.
      type: object
      required: [pool, cause, until, until_ns]
      properties:
        pool: {description: Its prefix; empty for the root pool., type: string}
        cause: {enum: [retention, memory, purge, removal]}
        until: {$ref: "#/components/schemas/Time"}
        until_ns: {$ref: "#/components/schemas/Nanoseconds"}
    History:
      type: object
      required: [versions]
      properties:
        versions: {type: array, items: {$ref: "#/components/schemas/Facts", required: [deleted]}}
        from: {description: "For a prefix, the time from which the history is complete.", type: string}
        from_ns: {type: string}
        gaps: {type: array, items: {$ref: "#/components/schemas/Gap"}}
        cursor: {type: string}
        closed: {description: The same as the Sluice-Closed header., type: boolean}
    Aggregates:
      type: object
      required: [series, at, at_ns]
      properties:
        series:
          description: The keys that have steps in this page. The last one can continue in the next page.
          type: array
          items:
            type: object
            required: [key, steps]
            properties:
              key: {type: string}
              incomplete: {type: boolean}
              steps: {description: "The steps that have values, an increase or a state.", type: array, items: {$ref: "#/components/schemas/AggregateStep"}}
        at: {type: string}
        at_ns: {type: string}
        cursor: {type: string}
        closed: {description: "For one key, the same as the Sluice-Closed header.", type: boolean}
    AggregateStep:
      type: object
      description: It has either `states` or all members from `count` to `last`. A statistic is null if it overflows or, except for the sum, if the step has no number.
      required: [start, start_ns]
      properties:
        start: {description: Never before 1970., type: string}
        start_ns: {type: string}
        count: {description: How many values are numbers., type: integer}
        skipped: {description: How many are not., type: integer}
        min: {type: [number, "null"]}
        max: {type: [number, "null"]}
        sum: {type: [number, "null"]}
        mean: {type: [number, "null"]}
        first: {type: [number, "null"]}
        last: {type: [number, "null"]}
        increase: {description: "If requested: the rise since the last number before this step, even one before `from`. A rise that ends exactly at a step's start counts in the step before.", type: [number, "null"]}
        resets: {description: "With `increase`: how often the counter started again at 0, if it did.", type: integer}
        glitches: {description: "With `increase`: the number of small dips, and of jumps from which the counter came back, if any.", type: integer}
        unconfirmed: {description: "With `increase`, and only if true: the step's last number may be a glitch, and the key has no later one yet. The increase can still change.", type: boolean}
        states: {description: "If requested: the seconds in each state, in the order in which they first occur.", type: object, additionalProperties: {type: number}}
        local_start: {description: "With `time_zone`: the start with that zone's offset.", type: string}
    Cause:
      type: object
      description: The members from `lambda` on are present only for a lambda's write.
      required: [object, written_by]
      properties:
        object: {$ref: "#/components/schemas/CauseVersion"}
        copy_of: {description: "Present if the store has copied a version after an import or a withdrawal: that version, whose cause the other members describe. Null if it is gone.", oneOf: [{$ref: "#/components/schemas/CauseVersion"}, {type: "null"}]}
        written_by: {enum: [client, lambda, expiry, unknown]}
        reason: {description: "Why the writer is unknown, or why the event or the cut is missing or incomplete.", type: string}
        lambda: {description: "Null if it cannot be identified, or the token may not see it.", type: [string, "null"]}
        event: {description: The change that the run handled., oneOf: [{$ref: "#/components/schemas/CauseVersion"}, {type: "null"}]}
        origin:
          description: The write that started the pipeline. Null for a run of the first release.
          type: [object, "null"]
          required: [time_ns, object_time_ns]
          properties:
            time_ns: {$ref: "#/components/schemas/Nanoseconds"}
            object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        hops: {description: "The runs from the origin to this version, counted from 0 again at a replay.", type: [integer, "null"]}
        cut: {description: What the run's reads saw., oneOf: [{$ref: "#/components/schemas/CauseCut"}, {type: "null"}]}
        presumed_cut: {description: "If `cut` is null because the run may have had other options: the cut by the lambda's present options.", $ref: "#/components/schemas/CauseCut"}
        batch: {description: "The run's writes named no events. The event is then the last of the batch, and the origin is that of its first.", type: boolean}
        replayed: {description: The event had been parked., type: boolean}
        run: {description: "The run's record. Null if no reads were recorded: before 0.7.0, and for a write that was waiting in a backup.", oneOf: [{$ref: "#/components/schemas/CauseRun"}, {type: "null"}]}
    CauseRun:
      type: object
      required: [code, models, reads, omitted, hidden, used_state]
      properties:
        code:
          description: Null if the token may not see the lambda.
          type: [object, "null"]
          required: [lambda, version, sha256_prefix]
          properties:
            lambda: {description: Its name at the time., type: string}
            version: {type: integer}
            sha256_prefix: {description: The first 12 hex digits of the upload's SHA-256., type: string}
        models: {description: The resources that the run used., type: array, items: {$ref: "#/components/schemas/CauseRead"}}
        reads: {description: "In the order of the run, without repetitions and without its own event.", type: array, items: {$ref: "#/components/schemas/CauseRead"}}
        omitted: {description: "If not 0, the record is cut short by about so many reads.", type: integer}
        hidden: {description: The record has further keys that the token may not read., type: boolean}
        used_state: {description: "The run used the lambda's state, which has no history.", type: boolean}
        time_ns: {description: "The commit timestamp at which it read the store. This and the next two are absent if the event is gone.", $ref: "#/components/schemas/Nanoseconds"}
        join_cut_ns: {description: "With `wait_for`: the commit timestamp up to which its joins saw versions.", $ref: "#/components/schemas/Nanoseconds"}
        batch_start_ns: {description: "The commit timestamp of a batch's first event, if its writes named no events.", $ref: "#/components/schemas/Nanoseconds"}
        batch_size: {description: The events of such a batch., type: integer}
        trigger_key: {description: The key of an event from a trigger pool., type: string}
        timer:
          description: "Only for a timer, a period, a window or the timeout of a fan-in."
          type: object
          properties:
            registration: {description: As in the lambda's status. Absent if the token may not see the lambda., type: string}
            key: {type: string}
            window_start_ns: {$ref: "#/components/schemas/Nanoseconds"}
            window_end_ns: {$ref: "#/components/schemas/Nanoseconds"}
    CauseRead:
      type: object
      description: The members from `time_ns` on describe a single version. They are absent if it is `gone`, or if its pool did not respond.
      required: [kind, key]
      properties:
        kind: {description: "`version`: one version. `absent`: the read found none. `range`: several versions of a key. `prefix`: a listing or history of a prefix. `series`: a key's history as a tensor.", enum: [version, absent, range, prefix, series]}
        key: {description: The key or prefix., type: string}
        version: {type: integer}
        first_version: {description: The lowest version of a range., type: integer}
        last_version: {description: "The highest. The run saw all versions between them only if `count` says so.", type: integer}
        count: {description: The versions that a read of a range or a prefix returned., type: integer}
        from_ns: {description: The start that a read of a prefix or a series named., $ref: "#/components/schemas/Nanoseconds"}
        to_ns: {description: Its end or instant., $ref: "#/components/schemas/Nanoseconds"}
        by_event_time: {type: boolean}
        joined: {description: The lambda's `wait_for` covered the key., type: boolean}
        provisional: {description: The result of the read was not final., type: boolean}
        gone: {description: The version is no longer kept., type: boolean}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        deleted: {type: boolean}
        size: {type: integer}
        content_type: {type: string}
    CauseVersion:
      type: object
      required: [key, version, time_ns, object_time_ns, deleted, size, content_type]
      properties:
        key: {type: string}
        version: {type: integer}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        object_time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        deleted: {type: boolean}
        size: {type: integer}
        content_type: {type: string}
    CauseCut:
      type: object
      description: The store at the commit timestamp `at_ns`, and the versions in `also`.
      required: [kind, at_ns, also, more]
      properties:
        kind: {enum: [event, origin]}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        also: {description: "What lambdas wrote for the same origin up to the event, oldest first.", type: array, maxItems: 100, items: {$ref: "#/components/schemas/CauseVersion"}}
        more: {description: "`also` may be incomplete.", type: boolean}
    SnapshotRequest:
      type: object
      additionalProperties: false
      properties:
        keys: {type: array, items: {type: string}, maxItems: 10000}
        prefixes: {type: array, items: {type: string}, maxItems: 10000}
        at: {$ref: "#/components/schemas/TimeText"}
        clock: {description: The clock that `at` refers to., enum: [platform, object, source, commit, event], default: platform}
    Snapshot:
      type: object
      required: [at, at_ns, objects, missing]
      properties:
        at: {$ref: "#/components/schemas/Time"}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        objects: {type: array, items: {$ref: "#/components/schemas/Facts", required: [data]}}
        missing: {type: array, items: {type: string}}
        closed: {description: The same as the Sluice-Closed header., type: boolean}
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
              data: {description: The value in base64., type: string, contentEncoding: base64}
              content_type: {description: "The content type; for a patch, its format as in PATCH.", type: string}
              content_encoding: {description: "For a put, how the value is encoded, such as `gzip`.", type: string}
              if_match: {description: "An entity tag, a version number of any epoch, or `*`.", type: [integer, string]}
              if_none_match: {const: "*"}
              labels: {$ref: "#/components/schemas/Labels", description: "For a put or a patch, as in Sluice-Labels."}
              object_time: {$ref: "#/components/schemas/TimeText"}
    Batch:
      type: object
      required: [revision, shard, time, time_ns, results]
      properties:
        revision: {type: integer}
        shard: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        time_ns: {$ref: "#/components/schemas/Nanoseconds"}
        durable: {type: boolean, const: false}
        warning: {$ref: "#/components/schemas/Warning"}
        results: {type: array, items: {$ref: "#/components/schemas/Facts"}}
    Policy:
      type: object
      properties:
        kind: {description: "`persistent`: on disk. `volatile`: in memory. `trigger`: events are dispatched and not stored, so retention, lateness and deltas are refused.", enum: [persistent, volatile, trigger]}
        shards: {type: integer, minimum: 1}
        replicas: {type: integer, minimum: 1, maximum: 7}
        shared: {description: "The keys stay in the shards of the enclosing pool, and only `retention`, `lateness` and `sources` may differ from that pool's. By default, a new pool is shared if its prefix has versions and its policy has `retention` or `lateness`.", type: boolean}
        affinity: {description: A regular expression. Keys with the same first capture group (or whole match) share a shard., type: [string, "null"]}
        selector: {description: "The storage nodes that hold the replicas; 409 if fewer match than `replicas`. Another selector moves the replicas, an empty one removes it, and a policy without one keeps it.", $ref: "#/components/schemas/Selector"}
        retention:
          type: object
          properties:
            count: {description: Keep this many versions of each object., type: [string, integer]}
            age: {description: "Remove a version once its successor is this old: nanoseconds, or a number with ms, s, m, h, d, w or y.", type: [string, integer]}
            bytes: {description: "The maximum total size of the pool's superseded versions: a number, or a size such as `10G`.", type: [string, integer]}
            ttl: {description: "Delete each object this long after its latest write: a string with a whole number and ms, s, m, h, d, w or y, or without a unit nanoseconds; at least 100 ms. The only JSON number is 0, for no limit. It is also the default of `age`.", type: [string, integer], examples: [7d]}
            max_bytes: {description: "Delete the least recently written objects while the pool holds more than this: bytes, or a size with a unit; at least 1,000.", type: [string, integer], examples: [20GB]}
        backlog:
          description: "How much history retention keeps for the waiting and parked events of lambdas. Absent or 0: the default."
          type: [object, "null"]
          properties:
            age: {description: "Nanoseconds, or a duration such as `12h`; at least 1 s. The default is one hour.", type: [string, integer, "null"]}
            bytes: {description: "A size such as `20GiB`, divided among the shards. The default is 1 GiB for each shard.", type: [string, integer, "null"]}
        event_time_unit: {description: "The unit of event times that are whole numbers below 10^16 without one. It stays until another is given, and the empty string removes it.", enum: [s, ms, us, ns, ""]}
        lateness: {description: "How far an event time may lag: nanoseconds, or a whole number with ms, s, m, h, d, w or y. With 0, no write is late and no read by event time is final. A change applies to later writes.", type: [string, integer], examples: ["500000000"]}
        sources: {description: "The names of all writers of the pool, 1 to 255 bytes each. An event time is final once each has reported it with `POST /v1/progress/{name}`, or once the `lateness`, which is required, has passed.", type: [array, string, "null"], maxItems: 64, items: {type: string}, examples: [[bridges/barn]]}
        deltas:
          description: The accepted patch formats, and the longest chain of patches between two full values.
          type: object
          properties:
            codecs: {description: The default is all of them., type: array, items: {enum: [append, merge, zstd]}}
            lambda: {description: A lambda to use as the pool's delta codec. It can be uploaded later., type: string}
            chain: {type: integer, minimum: 1, maximum: 1024, default: 64}
    Pool:
      allOf: [{$ref: "#/components/schemas/Policy"}, {type: object}]
      type: object
      required: [prefix, kind]
      properties:
        prefix: {description: Empty for the root pool., type: string}
        state: {enum: [live, creating, deleting]}
        misplaced_replicas: {description: "Only with a selector: replicas on nodes that do not match it, because too few do.", type: integer}
        missing_replicas: {description: "Only with a selector: replicas that the pool lacks after a forced removal or recovery.", type: integer}
    PoolProgress:
      type: object
      required: [prefix, lateness_ns, final_ns, slowest, sources]
      properties:
        prefix: {description: Empty for the root pool., type: string}
        lateness_ns: {$ref: "#/components/schemas/Nanoseconds"}
        final_ns: {description: Event times up to this are final., $ref: "#/components/schemas/Nanoseconds"}
        slowest: {description: The source that holds the pool back., type: string}
        sources:
          type: array
          items:
            type: object
            required: [name]
            properties:
              name: {type: string}
              until_ns: {description: "The latest time that it has reported. Absent if the present leader of some shard has had no report from it.", $ref: "#/components/schemas/Nanoseconds"}
              behind_ms: {description: How long ago that time was., type: integer}
    Selector:
      description: "Requirements on a node's labels, separated by commas: `KEY`, `!KEY`, `KEY=VALUE` or `KEY!=VALUE`. A node must meet all of them."
      type: string
      examples: [gpu, "disk=ssd,site!=barn"]
    Hold:
      type: object
      required: [name, at_ns, state]
      properties:
        name: {type: string}
        at_ns: {$ref: "#/components/schemas/Nanoseconds"}
        state: {description: "`creating` until every shard has confirmed that it has all data for that time.", enum: [creating, live]}
    LambdaKey:
      type: object
      required: [name, public_key]
      properties:
        name: {type: string, maxLength: 64}
        public_key: {description: "The Ed25519 public key in PEM, without the BEGIN and END lines.", type: string}
    LambdaName: {type: string, pattern: "^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,47}$"}
    LambdaOptions:
      description: How a lambda's events are delivered and committed, and its limits. An option that is left out comes from the bundle's sluice.json or, in a graph, from the stage's lambda. Otherwise it is 0, false, empty or the first of its choices. A limit of 0 selects the default, and one above a node's cap is refused with 422. The limits from `memory_mib` on imply the isolation `process`.
      type: object
      properties:
        deterministic: {description: "Every run of an event makes the same writes, so Sluice need not record them before it applies them.", type: boolean}
        cut: {$ref: "#/components/schemas/Cut"}
        batch: {description: "The most events of one run; 0 means 1. A write keeps the origin of the event that the handler names, and a batch can span calls and a node's shards. Timers, windows and the inputs of a fan-in run alone.", type: integer, minimum: 0, maximum: 256}
        batch_ms: {description: How long an event waits for its batch to fill., type: integer, minimum: 0, maximum: 10000}
        max_hops: {description: "An event that a chain of this many lambda runs or more has caused is parked; 0 means no limit.", type: integer, minimum: 0, maximum: 1000000000}
        retry_ms: {description: "A failing event is retried with backoff for this long, and at least five times in all, before it is parked.", type: integer, minimum: 0, maximum: 86400000}
        load_timeout_ms: {description: "Time limit for loading and initializing the lambda; 5,000 by default. Twice this time is added to the timeout of the request.", type: integer, minimum: 0, maximum: 600000}
        deadline_ms: {description: "Time limit of one run; by default the node's `--lambda-deadline-ms`.", type: integer, minimum: 0, maximum: 600000}
        memory_mib: {description: "Resident memory of each sandboxed process; 1,024 by default.", type: integer, minimum: 0, maximum: 1048576}
        threads: {description: "Threads of a sandbox; 256 by default.", type: integer, minimum: 0, maximum: 4096}
        processes: {description: "Sandboxes per node; by default one per worker, as memory allows.", type: integer, minimum: 0, maximum: 64}
        subprocesses: {description: "Child processes that a sandbox may run at a time; none by default.", type: integer, minimum: 0, maximum: 256}
        scratch_mib: {description: "Size of a sandbox's scratch folder; 64 by default.", type: integer, minimum: 0, maximum: 1048576}
        network: {description: The sandbox may open outbound TCP and UDP connections., type: boolean}
        devices: {description: The kinds of accelerator that the sandbox may use., type: array, items: {enum: [cuda, opencl]}}
        selector: {description: "Only the nodes that match validate, load and run the lambda; 409 if none of them is running. Not with the placement `all` or for a delta codec. A canary without one gets the current version's.", $ref: "#/components/schemas/Selector"}
        label: {description: "Only the puts whose labels meet all of these requirements are events: `NAME=VALUE`, `NAME!=VALUE`, `NAME` or `!NAME`. Not with windows or fan-in.", type: [array, string], maxItems: 32, items: {type: string}}
        wait_for: {description: "Key prefixes to join by event time, 1,024 bytes in all. A run starts once its event time is final there, and its reads by event time see those versions. 422 if a prefix's pool has no lateness.", type: [array, string], items: {type: string}}
        profile: {description: "Selects the default limits. `model` gives a sandbox 120 s to load, 60 s for a run and 4,096 MiB, within the node's caps. It is the default for a bundle with Python packages or an environment.", enum: [standard, model]}
        sample: {description: "With the order `latest`: a backfill too skips to each key's newest version. By default it handles every old event.", type: boolean}
        late_calls: {description: "With `drop`, gateways refuse a call with 429 as soon as its predicted wait is too long for its timeout, and the lambda skips the trigger events of callers who have gone.", enum: [run, drop]}
        wait_ahead_ms: {description: "With `wait_for`: a run also waits until this long after its event time is final.", type: integer, minimum: 0, maximum: 86400000}
        deletes: {description: "Deletes and expiries are events too, whatever `label` says, and count as inputs of a fan-in. An upload of the file that is in service keeps this option unless it names it.", type: boolean}
    Cut:
      description: "The time at which a run reads. `event` (the default): its event's. `origin`: that of the write that started the pipeline."
      enum: [event, origin]
    Permissions:
      description: "What a lambda may watch, read and write, as key prefixes; `/` means all keys. Without `read` and `write`, it gets what the uploader's token may do. An upload that asks for more than that is refused with 403. It selects the isolation `process`."
      type: object
      minProperties: 1
      additionalProperties: false
      properties:
        read: {description: Prefixes that the lambda may watch and read., type: [array, string], maxItems: 32, items: {type: string}}
        write: {description: Prefixes that it may read and write., type: [array, string], maxItems: 32, items: {type: string}}
        owner: {description: "The prefix whose admins manage the lambda, if they have all of its permissions. To other admins of a prefix it does not exist.", type: string}
    Manifest:
      allOf: [{$ref: "#/components/schemas/LambdaOptions"}, {type: object}]
      type: object
      properties:
        name: {$ref: "#/components/schemas/LambdaName"}
        permissions: {$ref: "#/components/schemas/Permissions"}
        dry_run: {description: "Validate the upload, but change nothing. `POST /v1/preview` checks the rules of the cluster map.", type: boolean, default: false}
        validate: {description: "If false, a dry run only reports the settings, and no node loads the code.", type: boolean, default: true}
        inherit: {description: "Keep the settings of the version in service that neither this manifest nor the bundle names. A setting that is null returns to its default.", type: boolean, default: true}
        bundle_defaults: {description: "Take the fields that this manifest lacks from the bundle's sluice.json.", type: boolean, default: true}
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
        config: {description: The configuration passed to the lambda.}
        placement: {description: "Which nodes run it. `auto`: the leader of the key's shard, or another storage node when the leader is busy. `leader`: only the leader. `spread`: one replica of the shard, chosen by load. These three apply writes exactly once. `all`: every replica, with a cursor that is lost on restart; it cannot put or remove. The default is `auto`, but `leader` if the lambda exists with another placement.", type: string, examples: [auto, leader, spread, all]}
        isolation: {description: "`process`, the default of a new lambda: in a sandboxed process, whose crash fails only that run. `inprocess`: in the node's process, for trusted code, if the nodes allow it. A lambda keeps its isolation until an upload names another.", type: string, examples: [process, inprocess]}
        order: {description: "`key` (the default): the events of a key run one at a time, in order. `shard`: all events of a shard run in revision order, and a retry blocks later events. `free`: events run concurrently, in any order. `latest`: like `key`, but a waiting event is skipped when a newer one of its key arrives. A canary has the order of the current version.", type: string, examples: [key, shard, free, latest]}
        from: {description: "Backfill: handle the changes since this commit timestamp, as well as new ones. Each upload that has it starts again.", type: [string, number]}
        to: {description: "With `from`: the last commit timestamp of the backfill, or `now`. The backfill then runs on spare workers while new events continue, so an old event can run after a newer one of its key.", type: [string, number]}
        pins: {$ref: "#/components/schemas/Pins"}
        renamed_from: {description: "If a lambda has this name, the upload replaces it, and keeps its cursors, state, timers and parked events.", type: string, pattern: "^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,47}$"}
        conventions: {description: "For restores: `level-5` marks a lambda from before 0.6.0.", enum: [level-6, level-5]}
        first_name: {description: "For restores, with `identity`: the first name of a renamed lambda.", type: string, pattern: "^[A-Za-z0-9_-][A-Za-z0-9_.-]{0,47}$"}
        identity: {description: "For restores: the identity under which the lambda's state is filed. By default the name keeps the one it has, or gets a new one.", type: string, pattern: "^[0-9]{1,20}$"}
        in_order: {description: "With `from` and without `to`: a shard's new events wait for its old ones, which is the default. If false, a running lambda's new events wait only if their results depend on the order.", type: boolean}
        skip_backlog: {description: "With `from` and without `to`: discard the events that wait from before `from`, and unfinished backfills. By default those events run first, and such a backfill makes the upload fail with 409.", type: boolean}
        replace: {description: "With `from`: the backfill supersedes the lambda's earlier results for its range, and later stages follow. `from` and `to` are then event times, and `to` is `now` by default.", type: boolean}
        backfilled: {description: "For restores: the backup's record of the lambda's backfills, which then count as cancelled, and of their pins.", type: object, additionalProperties: true}
        canary: {description: "Run as a canary for this share of the keys. While a canary exists, only another canary can be uploaded; other uploads, configuration changes and rollbacks return 409.", allOf: [{$ref: "#/components/schemas/Share"}]}
        signature: {description: "The Ed25519 signature, in base64, of three newline-terminated lines: `sluice-lambda-1`, the name, and the file's SHA-256 in lower-case hexadecimal. Required while the cluster has a signing key.", type: string, minLength: 88, maxLength: 88}
        enabled: {description: "If false, the lambda runs only as a stage of a graph. Validation loads it without initializing it, so it needs no configuration.", type: boolean, default: true}
    Graph:
      description: "A pipeline: key prefixes, the lambdas that watch them, and the flow between them."
      type: object
      required: [vertices]
      properties:
        description: {type: string}
        cut: {description: Overrides the `cut` of all its lambdas., allOf: [{$ref: "#/components/schemas/Cut"}]}
        identities: {description: "For restores: the stages' identities by vertex. It is not stored, and it suppresses `from`.", type: object, additionalProperties: {type: string}}
        backfilled: {description: "For restores, with `identities`: by vertex, as in a lambda's manifest. It is not stored.", type: object, additionalProperties: {type: object}}
        vertices:
          type: array
          minItems: 1
          maxItems: 64
          items:
            description: A vertex's options override those of the graph and of its lambda.
            allOf: [{$ref: "#/components/schemas/LambdaOptions"}, {type: object}]
            type: object
            required: [name, prefix]
            properties:
              name: {type: string, pattern: "^[A-Za-z0-9_-]{1,23}$"}
              prefix: {description: The key prefix. The lambda must not watch keys outside it., type: string}
              lambda: {description: "An uploaded lambda, which can run at several vertices. Omit it for a vertex that only receives writes.", type: string}
              config: {description: The configuration passed to the lambda., type: object, additionalProperties: true}
              order: {description: See Manifest., type: string}
              from: {description: "See Manifest. The backfill starts when the value changes, not each time the graph is applied.", type: [string, integer]}
              pins: {$ref: "#/components/schemas/Pins"}
              description: {type: string}
        edges:
          type: array
          maxItems: 256
          items:
            type: object
            required: [from, to]
            properties:
              from: {description: The vertex whose lambda writes., type: string}
              to: {description: The vertex under whose prefix it writes., type: string}
              loop: {description: Allow a cycle through this edge. The lambdas must end the cycle themselves., type: boolean, default: false}
              description: {type: string}
      example:
        vertices:
          - {name: small, prefix: farm/, lambda: thumbnail, config: {watch: "farm/**", into: small}}
          - {name: shown, prefix: small/}
        edges: [{from: small, to: shown}]
    GraphState:
      allOf: [{$ref: "#/components/schemas/Graph"}, {type: object}]
      type: object
      required: [name, state, stages, times, flows]
      properties:
        name: {type: string}
        warning: {description: "Only in the response to a put, if a vertex's `from` drops unfinished work.", type: string}
        state: {description: The worst state of its stages., enum: [active, loading, failed, waiting, disabled, behind, missing]}
        stages:
          type: array
          items:
            type: object
            required: [vertex, name, version, state, events, run_ns, lag_ns]
            properties:
              vertex: {type: string}
              name: {description: "The stage's lambda name, for GET /v1/lambdas/NAME.", type: string}
              version: {description: "The version, or 0 if its lambda is missing.", type: integer}
              sha256: {type: string}
              state: {description: "As for a lambda. `missing`: its lambda was removed by force, and `error` says how to restore it.", enum: [active, loading, failed, waiting, disabled, behind, missing]}
              error: {type: [string, "null"]}
              events: {type: integer}
              runs: {type: integer}
              failures: {type: integer}
              parked: {type: integer}
              effects: {type: integer}
              refused: {type: integer}
              skipped: {type: integer}
              queued: {type: integer}
              run_ns: {description: Total duration of successful runs., type: integer}
              lag_ns: {description: Age of the oldest unfinished event; 0 if there is none., type: integer}
        times:
          description: >-
            Latency from the pipeline's first write. At a vertex with a lambda, it ends when that lambda's writes are
            acknowledged. At a vertex without one, it ends when the write to its prefix is acknowledged. Vertices that
            no event has reached are omitted.
          type: array
          items:
            type: object
            required: [vertex, count, p50_ns, p99_ns, nodes]
            properties:
              vertex: {type: string}
              count: {description: The number of events that reached the vertex., type: integer}
              p50_ns: {description: Median latency., type: integer}
              p99_ns: {description: "99th percentile of the latency.", type: integer}
              nodes:
                description: Each node's histogram since it started.
                type: array
                items:
                  type: object
                  required: [node, sum_ns, buckets]
                  properties:
                    node: {type: integer}
                    sum_ns: {type: integer}
                    buckets: {description: "Counts for up to 0.1, 0.2, 0.5, 1, 2, 5 ms and so on up to 1,000 s, then for longer. Trailing zeros are omitted.", type: array, maxItems: 23, items: {type: integer}}
        flows:
          description: Traffic on each edge since the nodes started.
          type: array
          items:
            type: object
            required: [from, to, count, p50_ns, p99_ns, lag_ns, buckets]
            properties:
              from: {type: string}
              to: {type: string}
              count: {description: "Puts, deletes and triggers by the source lambda under the target's prefix.", type: integer}
              p50_ns: {description: Median time from the source's event until the resulting write was acknowledged., type: integer}
              p99_ns: {description: "99th percentile of the latency.", type: integer}
              lag_ns: {description: "Age of the oldest unfinished event at the target, from any writer; null if the target has no lambda.", type: [integer, "null"]}
              buckets: {description: "The latency histogram, summed over the nodes that responded, with the buckets of `times`. Trailing zeros are omitted.", type: array, maxItems: 23, items: {type: integer}}
    Pins:
      description: "With `from`: the versions of resources, by key, that the backfill's events get instead of those at their cuts. `latest` is resolved once."
      type: object
      maxProperties: 8
      additionalProperties: {oneOf: [{type: integer, minimum: 1}, {const: latest}]}
    PinnedVersions:
      description: The pinned version of each resource; absent if there is none.
      type: object
      additionalProperties: {type: integer}
    ParkedCount:
      type: object
      required: [name, events]
      properties:
        name: {type: string}
        events: {type: integer}
        pins: {$ref: "#/components/schemas/PinnedVersions"}
    Share: {description: "A share of the keys, selected by hash. 0.05 is one key in twenty.", type: number, exclusiveMinimum: 0, exclusiveMaximum: 1, example: 0.05}
    CanaryChange:
      type: object
      required: [name, version, canary]
      properties:
        name: {type: string}
        version: {description: The current version., type: integer}
        sha256: {description: Of the current version's file., type: string}
        canary: {description: "The canary, or null if there is none.", type: [object, "null"], required: [version, share], properties: {version: {type: integer}, share: {$ref: "#/components/schemas/Share"}}}
    Trial:
      description: Statistics of one version, counted since the nodes loaded the canary.
      type: object
      required: [version, state, events, runs, failures, parked, run_ns, run_ns_mean, run_ns_max]
      properties:
        version: {type: integer}
        state: {type: string, enum: [active, loading, failed]}
        events: {description: Events received., type: integer}
        runs: {type: integer}
        failures: {description: Failed runs., type: integer}
        parked: {type: integer}
        run_ns: {description: Total duration of successful runs., type: integer}
        run_ns_mean: {type: integer}
        run_ns_max: {type: integer}
        last_error: {description: "The error of the last failed run, or why the version cannot be loaded.", type: string}
        share: {$ref: "#/components/schemas/Share"}
    RemovedName:
      type: object
      properties:
        name: {type: string}
        deleted: {type: boolean}
    RemovedPrefix:
      type: object
      properties:
        prefix: {type: string}
        deleted: {type: boolean}
    LambdaDryRun:
      type: object
      required: [name, settings, current, registrations]
      properties:
        name: {type: string}
        settings: {description: "The manifest with all defaults, and the file's `sha256`.", type: object, additionalProperties: true}
        current: {description: "The same for the version in service. If both are equal, no node has validated the upload again.", type: [object, "null"], additionalProperties: true}
        registrations: {description: "Its watches, timers and codecs.", type: array, items: {type: object, properties: {kind: {type: integer}, pattern: {type: string}}}}
        warning: {type: string}
        drops: {description: "The unfinished work that the upload's `from` would drop.", type: string}
    LambdaEnabled:
      type: object
      properties:
        warning: {description: "After a restore, if there was no backfill to cancel.", type: string}
        name: {type: string}
        version: {type: integer}
        sha256: {type: string}
        enabled: {type: boolean}
    LambdaVersion:
      description: What an upload defines.
      allOf: [{$ref: "#/components/schemas/LambdaOptions"}, {type: object}]
      type: object
      properties:
        sha256: {type: string}
        signed_by: {description: The key that signed its file; absent if the cluster has no keys., type: string}
        isolation: {description: See Manifest., enum: [inprocess, process]}
        permissions: {description: Absent if the lambda is unrestricted., $ref: "#/components/schemas/Permissions"}
        size: {description: The size of its file in bytes., type: integer}
        config: {description: The configuration passed to the lambda., additionalProperties: true}
        watches:
          description: The keys that it subscribes to.
          type: array
          items:
            type: object
            properties:
              kind: {description: "1: a key. 2: a prefix. 3: a glob. 4: a regular expression.", type: integer}
              pattern: {type: string}
    LambdaCounters:
      description: The statistics of one node since it started, or their sums over the nodes.
      type: object
      properties:
        events: {description: Events received., type: integer}
        queued: {description: Events that wait for a run or are in one., type: integer}
        lag_ns: {description: Age of the oldest unfinished event; 0 if there is none., type: integer}
        runs: {type: integer}
        run_ns: {description: Total duration of successful runs., type: integer}
        overdue: {description: Runs that are past their deadline and have not returned., type: integer}
        failures: {description: Failed runs., type: integer}
        effects: {description: Puts and deletes that were applied., type: integer}
        refused: {description: Puts and deletes that their target refused., type: integer}
        counters: {description: The lambda's own counters by name., type: object, additionalProperties: {type: integer}}
        crashes: {description: Sandboxed processes that died while handling an event., type: integer}
        parked: {description: "Events in its dead-letter queue. At most 1,000 are counted per lambda, and 10,000 in total.", type: integer}
        stalled: {description: "Events that have been unable to proceed for over 3 seconds, for example because a target shard is unavailable. `last_error` names the cause.", type: integer}
        conflicts: {description: Runs that were repeated because another run changed their state., type: integer}
        denied: {description: Calls that the lambda's permissions did not allow., type: integer}
        stale_writes: {description: "Puts of a total over another writer's version. A total is safe from other writers only as the first write of runs without other totals or state.", type: integer}
        skipped: {description: "Events that retention removed before the lambda could process them. An upper bound where the leader could not count them, which the lambda's log then says.", type: integer}
        superseded: {description: "Events that the order `latest` skipped.", type: integer}
        throttled: {description: Events that were delayed because a long chain of lambda runs had caused them., type: integer}
        resource_hits: {description: Resources (such as models) that a run found in the cache., type: integer}
        resource_loads: {description: Resources that were loaded., type: integer}
        resource_load_ns: {description: Time spent reading and loading resources., type: integer}
        resource_evictions: {description: Resources that were evicted from the cache., type: integer}
        resource_bytes: {description: "Memory of the cached resources, on all devices.", type: integer}
    LambdaHealth:
      description: The last 30 to 35 seconds of the current version, on the nodes that responded.
      type: object
      required: [status, limit, summary, advice, busy_workers, workers, result_age_ns, result_age_ns_max, skipped_share, failed_share]
      properties:
        status: {description: "`limited`: events wait for over a second, or over 10% are skipped. `lagging`: they wait for over a minute. `failing`: over 10% of the runs fail, or a pool of `wait_for` has no lateness. `stopped`: see `state`.", enum: [ok, limited, lagging, stalled, failing, stopped]}
        limit: {description: What the events of a limited or lagging lambda wait for., enum: [placement, workers, processes, memory, order, writes, inputs, null]}
        summary: {description: Continues a sentence that begins with the lambda's name., type: [string, "null"]}
        advice: {type: [string, "null"]}
        busy_workers: {description: Mean number of runs in progress., type: number}
        workers: {description: Runs that it may have at once., type: integer}
        result_age_ns: {description: "Mean time from an event's commit until its writes were applied, without backfills; null if none has finished.", type: [integer, "null"]}
        result_age_ns_max: {type: [integer, "null"]}
        skipped_share: {description: "Of the events, by the order `latest` or by retention.", type: number}
        failed_share: {description: Of the runs., type: number}
    LambdaRecent:
      description: One node's input to `health`.
      type: object
      properties:
        window_ns: {description: The time that the next nine members cover., type: integer}
        runs: {type: integer}
        failures: {type: integer}
        parked: {type: integer}
        skipped: {type: integer}
        finished: {description: Events that were handled., type: integer}
        busy_ns: {description: Total duration of all runs., type: integer}
        results: {description: Finished events that belong to no backfill., type: integer}
        age_ns: {description: The sum of their ages., type: integer}
        age_ns_max: {type: integer}
        runnable: {description: "Events that run now, on any node, or wait only for a worker.", type: integer}
        ordered: {description: Events that wait for an earlier one., type: integer}
        writing: {description: Events whose writes are being applied., type: integer}
        backlog_ns: {description: "`lag_ns` without the waits of `wait_for` and `batch_ms`.", type: integer}
        running: {description: Runs in progress on this node., type: integer}
        workers: {description: Runs that this node allows at once., type: integer}
        workers_limit: {description: What sets that number., enum: [workers, processes, memory]}
    Lambda:
      allOf: [{$ref: "#/components/schemas/LambdaVersion"}, {$ref: "#/components/schemas/LambdaCounters"}]
      type: object
      required: [name, version, state]
      properties:
        name: {type: string}
        pins: {$ref: "#/components/schemas/PinnedVersions", description: Only in the response to an upload.}
        results_outdated: {description: "Present if it has not followed a change of its inputs since its last backfill. The counters `outdated_runs` and `withheld_revisions` say how often, since each node started.", type: boolean}
        outputs: {description: "Each key that it has written begins with one of these.", type: array, items: {type: string}}
        object: {description: "Only in the response to an upload from an object: the version that was read.", type: object, required: [key, version], properties: {key: {type: string}, version: {type: integer}}}
        version: {type: integer}
        state: {description: "`behind`: the lambda is too slow, so retention no longer waits for it and it skips removed versions. `error` says what to do. `waiting`: no node that its selector matches is running.", enum: [active, loading, failed, waiting, disabled, behind]}
        enabled: {type: boolean}
        health: {$ref: "#/components/schemas/LambdaHealth"}
        error: {description: Why it is not active., type: [string, "null"]}
        cursors:
          description: Its progress in each shard that it watches.
          type: array
          items:
            type: object
            properties:
              shard: {type: integer}
              epoch: {type: integer}
              revision: {description: "The stored cursor, from which a new leader continues.", type: integer}
              handled: {description: All events up to this revision are finished., type: integer}
              queued: {type: integer}
              oldest_ns: {description: "The commit timestamp of the oldest unfinished event, or 0 while the node still reads it. Absent if there is none.", type: string}
              skipped_from: {description: The first revision that retention removed before the lambda reached it., type: integer}
              skipped_to: {description: The last such revision., type: integer}
              backfill: {description: This shard's part of the lambda's `backfill`., type: object, properties: {done: {type: integer}, total: {type: integer}, gap: {type: string}, started_ns: {description: Identifies a backfill with `to`., type: string}}}
              backfill_in_order: {description: "Likewise for a backfill without `to`, if one with `to` has started beside it.", type: object}
        canary: {description: "The canary, if there is one.", allOf: [{$ref: "#/components/schemas/Trial"}, {$ref: "#/components/schemas/LambdaVersion"}]}
        beside_canary: {description: "The current version, for comparison with the canary.", allOf: [{$ref: "#/components/schemas/Trial"}]}
        batch_warning: {description: "Only if its batch handler has written without naming an event, so that its events run one by one.", type: string}
        warning: {description: "Only if a node's kernel cannot provide the whole sandbox, or in the response to an upload that takes the lambda out of its sandbox, or whose `from` drops unfinished work.", type: string}
        backfill:
          description: "Only if the lambda was uploaded with `from`."
          type: object
          required: [from, done, total, finished, gap]
          properties:
            from: {type: string, format: date-time}
            to: {description: Only for a backfill that runs beside new events., type: string, format: date-time}
            cancelled: {description: Only if it was cancelled or preceded a restore. It then counts as finished., type: boolean}
            done: {description: Log entries that it has passed., type: integer}
            total: {description: "Log entries between `from` and `to` or the upload, in the shards that responded.", type: integer}
            finished: {type: boolean}
            gap: {description: "Why some of that history is missing, if any is.", type: [string, "null"]}
            waits_for: {description: "The unfinished backfills that were started before it, with the same fields. It is not `finished` before them.", type: array, items: {type: object}}
            incomplete: {description: "The earlier backfills that finished with a gap, with `from`, `to` and `gap`. One is listed until a later backfill covers its range or has no `to`. Only the last 64 with `to` are kept.", type: array, items: {type: object}}
            replace:
              description: Only if it replaces results. `from` and `to` are then event times. If it was refused, it is `cancelled`, and `gap` says why.
              type: object
              required: [id, phase, later_stages]
              properties:
                id: {type: string}
                phase: {enum: [preparing, running, finishing, ended]}
                later_stages:
                  description: The stages that have yet to follow, or that keep earlier results.
                  type: array
                  items:
                    type: object
                    properties:
                      name: {description: Null if the stage has other permissions., type: [string, "null"]}
                      finished: {type: boolean}
                      enabled: {type: boolean}
                      gap: {description: Why it keeps earlier results., type: string}
            pins: {$ref: "#/components/schemas/PinnedVersions"}
        placement: {description: "See Manifest. With `all`, the counters are sums over all nodes.", enum: [auto, leader, spread, all]}
        order: {description: See Manifest., enum: [key, shard, free, latest]}
        conventions: {description: "Only if it is from before 0.6.0. Python then fails the calls whose meaning has changed, until the lambda is uploaded again.", enum: [level-5]}
        changed_version: {description: The last version that was not identical to the one before it. A lambda with one version lacks it., type: integer}
        first_name: {description: "Only if it was renamed: the name under which its state and parked events are filed. No other lambda can have it.", type: string}
        identity: {description: "Distinguishes the lambda from removed ones of the same name. Upgrades, rollbacks and restores keep it.", type: string}
        nodes:
          description: The lambda's state on each node.
          type: array
          items:
            allOf: [{$ref: "#/components/schemas/LambdaCounters"}, {type: object}]
            type: object
            required: [node, state, runs]
            properties:
              node: {type: integer}
              state: {type: string, enum: [active, loading, failed, waiting, disabled, behind]}
              selected: {description: "False if this node does not load the lambda. It may still lead shards, and pass their events to other nodes.", type: boolean}
              error: {description: Why it is not active on this node., type: [string, "null"]}
              runs: {description: "Runs on this node since it started, including runs for other leaders.", type: integer}
              recent: {$ref: "#/components/schemas/LambdaRecent"}
              resources:
                description: The declared resources of the newest version and of a canary; absent if they have none.
                type: array
                items:
                  type: object
                  required: [key, lambda_version, takes_turns]
                  properties:
                    key: {type: string}
                    lambda_version: {type: integer}
                    time_ns: {description: "The timestamp of the key's latest version, or 0 without one. Absent while it loads.", type: string}
                    upload: {description: The upload that it has tried. The error is then about that upload., type: string}
                    error: {description: Why the load failed., type: string}
                    takes_turns: {description: "Memory cannot hold both versions, so events wait for the load.", type: boolean}
        timers: {description: "Its timers, periods, windows and fan-in, with durations in nanoseconds.", type: array, items: {type: string}, examples: [["timer silent", "every 5000000000", "every day 06:00:00 Europe/Berlin"]]}
        deltas: {description: Its functions as a delta codec; absent if it is not one., enum: [apply, "apply, diff"]}
        parked_more: {description: "Present if counting stopped at a limit, so that more events may be parked than `parked` says.", type: boolean, const: true}
        parked_events:
          description: >-
            The first 1,000 parked events; only in the status of a single lambda. Absent while a shard does not respond;
            `parked` then counts the events parked since the nodes started.
          type: array
          items:
            type: object
            required: [key, version, shard, revision, error, at, at_ns, replaying]
            properties:
              key: {type: string}
              version: {description: "The object's version, or 0 for an event from a trigger pool.", type: integer}
              timer: {description: "Present if the event is a timer's: its entry in the lambda's `timers`. `key` is then the timer's key, and `version` that of its record.", type: string}
              shard: {type: integer}
              revision: {type: integer}
              error: {description: The error of the last attempt., type: string}
              pins: {$ref: "#/components/schemas/PinnedVersions"}
              traceparent: {$ref: "#/components/schemas/Traceparent"}
              at: {description: When it was parked or its replay was requested., type: string, format: date-time}
              at_ns: {$ref: "#/components/schemas/Nanoseconds"}
              replaying: {description: A replay is pending., type: boolean}
              retry: {description: "When Sluice retries it: after growing pauses and after an upload, only after an upload, or only on request.", enum: [automatic, after_upload, manual]}
              retry_at: {description: The end of its present pause., type: string, format: date-time}
              refused_writes: {description: "Present if the event's run has succeeded: the number of its writes that were refused. A retry sends only those.", type: integer}
        crashed: {description: "How the lambda or its canary crashed a node, after which it was disabled or dropped. Cleared when it is enabled again.", type: string}
        last_error: {description: "The last error: why the lambda is not active, or why a run failed.", type: [string, "null"]}
