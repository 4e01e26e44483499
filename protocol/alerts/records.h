/* Where rules and alerts are stored; gateway/alerts/README.md has the layout. Frozen. */
#ifndef PROTOCOL_ALERTS_RECORDS_H
#define PROTOCOL_ALERTS_RECORDS_H

#define ALERT_POOL       "_sluice/alerts"
#define ALERT_RULES_KEY  ALERT_POOL "/rules"
#define ALERT_STATUS_KEY ALERT_POOL "/status"
#define ALERT_LEASE_KEY  ALERT_POOL "/lease"
#define ALERT_LEVEL      8U

#define ALERT_PREFIX          "alerts/"
#define ALERT_EVIDENCE_PREFIX "evidence/"

#define ALERT_RULE_LABEL    "alert"   /* its rule's name */
#define ALERT_PAGE_LABEL    "page"    /* "due" or "sent" */
#define ALERT_KEEP_LABEL    "keep"    /* "due" until its evidence is complete */
#define ALERT_VERDICT_LABEL "verdict" /* a person's mark: "true" or "false" */

#endif
