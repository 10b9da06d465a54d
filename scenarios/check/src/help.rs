//! The headings, examples and formats in the help of `stormglass check`.

pub(super) const RULES: &str = "What to check";
pub(super) const INPUT: &str = "Input";
pub(super) const LIMITS: &str = "Limits";
pub(super) const OUTPUT: &str = "Output";

pub(super) const EXAMPLES: &str = "Examples:
  stormglass check history.jsonl      an export names its model; for others, one is suggested
  stormglass check history.edn --model cas-register
  stormglass check history.edn --model list-append --level serializable
  stormglass check *.jsonl --time 1m --junit junit.xml
  stormglass check store/latest       a run of Jepsen or Maelstrom";

pub(super) const LINES: &str = r#"JSON lines: one operation per line, "call" and "return" in nanoseconds of one clock.
  {"client":0,"op":"put","key":"x","value":"1","call":10,"return":20}
  {"client":"web-2","op":"get","key":"x","output":"1","call":30,"return":40}
  {"client":0,"op":"put","key":"x","value":"2","call":50}
The last one has no "return": its outcome is unknown. "output":null is a missing or empty value.
If there is only one object, leave out "key" everywhere.

Operations of each model, without "client", "key", "call" and "return":
  register        {"op":"write","value":1}   {"op":"read","output":1}
  cas-register    these, and {"op":"cas","from":1,"value":2,"ok":true}
  kv              {"op":"put","value":"a"}   {"op":"get","output":"a"}   {"op":"delete"}
                  {"op":"append","value":"b"}   {"op":"cas","from":"a","value":"b","ok":false}
  versioned-kv    {"op":"put","value":"a","version":0,"result":"ok"}
                  {"op":"get","output":"a","version":1}
  list            {"op":"append","value":1}   {"op":"read","output":[1]}
  set             {"op":"add","value":1}   {"op":"remove","value":1}
                  {"op":"contains","value":1,"ok":false}   {"op":"read","output":[]}
  counter         {"op":"inc","value":3}   {"op":"read","output":3}
  queue           {"op":"enqueue","value":1}   {"op":"dequeue","output":1}
  stack           {"op":"push","value":1}   {"op":"pop","output":1}
  priority-queue  {"op":"push","value":"a","priority":2}   {"op":"pop","output":"a"}
  lock            {"op":"acquire"}   {"op":"release"}   with "ok":false if refused
  bank            {"op":"deposit","to":"a","amount":5}
                  {"op":"transfer","from":"a","to":"b","amount":3,"ok":true}
                  {"op":"read","output":{"a":2,"b":3}}   no "key"
  list-append     {"txn":[["append","x",1],["r","x",[1]]],"type":"ok"}
  rw-register     {"txn":[["w","x",1],["r","y",null]],"type":"ok"}

Events, as Jepsen, Maelstrom and Porcupine write them, in EDN, JSON or text logs:
  {:process 0, :type :invoke, :f :write, :value 1}
  {:process 0, :type :ok, :f :write, :value 1}

Porcupine's operations on a map, or its list of events, as Go writes them to JSON:
  {"ClientId":0,"Input":{"Op":1,"Key":"x","Value":"a"},"Call":10,"Output":{"Value":""},"Return":20}

Workloads, with the verdicts of Maelstrom's and Jepsen's checkers. A store folder needs no --workload.
  echo                    every request is answered with its payload
  unique-ids              no id is given twice
  broadcast, g-set        no acknowledged element is lost; stale reads are reported
  g-counter, pn-counter   final reads return the sum of the adds
  lin-kv                  as --model cas-register
  kafka                   one offset per message; polls lose, skip and repeat none
  txn-list-append         as --model list-append, by default at --level strict-serializable
  txn-rw-register         as --model rw-register, by default at --level strict-serializable
  bank                    every read has the --total, and no balance is negative
  set, set-full           no acknowledged element is lost: by the last read, or by all reads
  counter                 every read lies between the acknowledged and the attempted adds
  total-queue             every acknowledged element comes out, and nothing that was not enqueued
  long-fork               no two reads see two writes in opposite orders

A --model-program answers each line of its input with one line. No "output" is an unknown outcome.
  {"type":"init"}                                                {"protocol":2,"state":0}
  {"type":"step","state":0,"op":"add","value":2,"output":null}   {"states":[2]}
An impossible operation gets {"states":[]}.
Other fields of an operation arrive in "fields" and "output_fields". A refusal may have a "reason".

With --follow, JSON lines have each operation twice: at its call, without "return", and at its end.

Exit codes: 0 the histories hold, 1 a violation, 3 undecided, 64 an unusable file or argument."#;
