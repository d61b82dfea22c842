-------------------------------- MODULE Pair --------------------------------
(* Two members and a witness, as in src/raft/witness.ts and                 *)
(* src/replication/raft/witness/register.ts. The rules are numbered as in   *)
(* src/raft/DESIGN.md.                                                      *)
(*                                                                          *)
(* A candidate evaluates rule 2 on the record that it reads, and sends a    *)
(* compare-and-swap, which takes effect at any later time or never. A       *)
(* request between members and its response are one step. Timeouts and      *)
(* crashes need no actions: a member may campaign or pause at any time.     *)
(* Pre-votes and the checks before a removal only reject steps, so they are *)
(* left out.                                                                *)
(*                                                                          *)
(* A witness that lies may grant any request without recording it. That     *)
(* includes whatever a store does that grants twice, is rolled back,        *)
(* forgets a write or exists in two copies.                                 *)
(*                                                                          *)
(* With Images, one member's disk goes back to an earlier state, once.      *)
EXTENDS Naturals, Sequences, FiniteSets, TLC

CONSTANTS
  Lies,
  Images,
  TermMax,
  LengthMax,
  Variant   \* "correct", or one of the wrong designs below

VARIABLES
  node,     \* the state of each member
  record,   \* the witness
  paired,   \* the record's latest paired term
  image,    \* a copy of one member's disk
  swaps,    \* compare-and-swaps in flight
  history   \* every entry that a leader has committed; no action depends on it

Members == {0, 1}
Witness == 2

\* `released` is the log with which the holder has stopped, and `base` that of its claim.
Nowhere == [term |-> 0, index |-> 0]
Held(m, term) == [term |-> term, holder |-> m, released |-> <<>>, base |-> Nowhere]
Free == Held(Witness, 0)
Missing == Held(Witness, TermMax + 1)
Placeholder == Held(Witness, TermMax + 2)
NoClaim == [term |-> 0, base |-> Nowhere, end |-> 0, starts |-> {}]

PeerOf(m) == CHOOSE p \in Members : p # m
Smaller(x, y) == IF x < y THEN x ELSE y
Larger(x, y) == IF x > y THEN x ELSE y
Prefix(log, n) == SubSeq(log, 1, n)
StartsWith(log, start) == Len(start) <= Len(log) /\ Prefix(log, Len(start)) = start
Last(m) == node[m].log[Len(node[m].log)]
Leads(m) == node[m].role \in {"paired", "solo"}
HasCommittedInTerm(m) == Leads(m) /\ node[m].log[node[m].commit].term = node[m].term

\* Each entry holds the voters. They take effect when a member knows that the entry is committed.
Stored(m) == node[m].log[node[m].commit].voters
Voters(m) ==
  IF Variant = "only a flag" /\ ~(Members \subseteq Stored(m)) THEN Stored(m) \ {Witness} ELSE Stored(m)
Majority(m, set) == Cardinality(Voters(m) \cap set) > Cardinality(Voters(m) \ set)

\* `isLate` tells two entries apart if a restored member uses a term again.
Appended(n, voters) == [n EXCEPT !.log = Append(@, [term |-> n.term, voters |-> voters, isLate |-> image.state = "restored"])]
Elected(m, term, role) == Appended([node[m] EXCEPT !.term = term, !.role = role, !.acked = 0], Last(m).voters)
Following(m, term) == [node[m] EXCEPT !.term = term, !.role = "follower", !.acked = 0]
HasSpace(m) == Len(node[m].log) < LengthMax
MayCampaign(m) == m \in Voters(m) /\ node[m].term < TermMax /\ HasSpace(m)

\* Rule 6.
SoloTerm(m) ==
  LET next == node[m].term + 1 IN IF next % 2 = m \/ Variant = "shared terms" THEN next ELSE next + 1

\* Rule 7.
EndsInClaim(m) == node[m].claim.term > 0 /\ Last(m).term <= node[m].claim.term
HasClaim(m) ==
  IF Variant = "claim ends before the commit" THEN EndsInClaim(m)
  ELSE node[m].claim.term > 0 /\ node[m].log[node[m].commit].term <= node[m].claim.term
Precedes(claim, base) ==
  base.term > claim.term \/ (base.term = claim.term /\ claim.end > 0 /\ base.index >= claim.end)

\* Rule 11. It would hide a claim that ends too early, so that variant runs without it.
Lacks(claim, m) ==
  LET index == node[m].commit
      term == node[m].log[index].term
  IN /\ term < claim.term /\ Last(m).term <= claim.term
     /\ ~\E s \in claim.starts : s.term = term /\ s.index >= index
     /\ ~\A s \in claim.starts : s.term > term /\ s.index >= index
Alarm ==
  /\ Variant # "no claims"
  /\ \/ \A m \in Members : HasClaim(m) /\ ~Precedes(node[m].claim, node[PeerOf(m)].claim.base)
     \/ /\ Variant \notin {"only compares claims", "claim ends before the commit"}
        /\ \E m \in Members : HasClaim(m) /\ Lacks(node[m].claim, PeerOf(m))

Init ==
  \E voters \in {Members, Members \cup {Witness}} :
    /\ history = <<[term |-> 0, voters |-> voters, isLate |-> FALSE]>>
    /\ node = [m \in Members |->
                [term |-> 0, role |-> "follower", log |-> history, commit |-> 1, acked |-> 0, claim |-> NoClaim]]
    /\ record = Free
    /\ swaps = {}
    /\ paired = 0
    /\ image = [state |-> "none"]

\* Rule 2.
Seen == IF record = Missing /\ Variant = "missing is free" THEN Free ELSE record
Allows(m, term) ==
  /\ term > Seen.term
  /\ Last(m).term >= paired \/ Variant = "no paired term"
  /\ \/ Seen.holder \in {m, Witness}
     \/ Last(m).term > Seen.term
     \/ node[m].log = Seen.released
     \/ Variant = "same term" /\ Last(m).term = Seen.term
     \/ Variant = "only votes"
SwapFor(m, term) == [old |-> record, new |-> Held(m, term)]

\* Rules 1 and 5. A single voter needs no peer.
ElectByPeer(m) ==
  LET p == PeerOf(m)
      term == node[m].term + 1
      isCurrent == \/ Last(m).term > Last(p).term
                   \/ Last(m).term = Last(p).term /\ Len(node[m].log) >= Len(node[p].log)
  IN /\ MayCampaign(m)
     /\ IF Majority(m, {m})
        THEN node' = [node EXCEPT ![m] = Elected(m, term, "paired")]
        ELSE /\ Majority(m, Members) /\ term > node[p].term /\ isCurrent /\ ~Alarm
             /\ node' = [node EXCEPT ![m] = Elected(m, term, "paired"), ![p] = Following(p, term)]
     /\ swaps' = IF Variant = "asks both" /\ Allows(m, term) THEN swaps \cup {SwapFor(m, term)} ELSE swaps
     /\ UNCHANGED <<record, history>>

\* An election that fails, or a restart.
NextTerm(m) ==
  /\ node[m].term < TermMax
  /\ node' = [node EXCEPT ![m] = Following(m, node[m].term + 1)]
  /\ UNCHANGED <<record, swaps, history>>

\* Rules 1 and 3.
AskWitness(m) ==
  LET term == SoloTerm(m)
      resumes == Variant = "holder resumes" /\ record.holder = m
  IN /\ MayCampaign(m) /\ Witness \in Voters(m) /\ term <= TermMax /\ Allows(m, term)
     /\ node' = [node EXCEPT ![m] = [Following(m, term) EXCEPT !.role = IF resumes THEN "granted" ELSE "asking"]]
     /\ swaps' = IF resumes THEN swaps ELSE swaps \cup {SwapFor(m, term)}
     /\ UNCHANGED <<record, history>>

Lie(m) ==
  /\ Lies /\ MayCampaign(m) /\ Witness \in Voters(m) /\ SoloTerm(m) <= TermMax
  /\ node' = [node EXCEPT ![m] = [Following(m, SoloTerm(m)) EXCEPT !.role = "granted"]]
  /\ UNCHANGED <<record, swaps, history>>

\* No value is written twice, so after a change only a swap that expects no record can still succeed. It may have been sent twice.
Surviving == {s \in swaps : s.old = Missing}
Swap(s) ==
  LET m == s.new.holder IN
  /\ s.old = record
  /\ record' = s.new
  /\ swaps' = Surviving
  /\ node' = IF node[m].role = "asking" /\ node[m].term = s.new.term
             THEN [node EXCEPT ![m].role = "granted"] ELSE node
  /\ UNCHANGED history

\* A record in another store counts as missing. A placeholder may arrive at any time, and each one is unique.
DeleteRecord == record' \in {Missing, Placeholder} /\ swaps' = Surviving /\ UNCHANGED <<node, history>>

\* The response may arrive long after the swap. The claim is durable before the first entry.
Claim(m) ==
  LET old == node[m].claim
      last == [term |-> Last(m).term, index |-> Len(node[m].log)]
      base == IF EndsInClaim(m) THEN old.base ELSE last
      continues == last.term = old.term \/ last \in old.starts
      starts == {s \in old.starts : continues /\ s.term < last.term} \cup {last}
  IN
  /\ node[m].role = "granted"
  /\ node' = [node EXCEPT ![m].role = "claimed", ![m].claim = [term |-> node[m].term, base |-> base, end |-> 0, starts |-> starts]]
  /\ UNCHANGED <<record, swaps, history>>

LeadSolo(m) ==
  /\ node[m].role = "claimed" /\ Majority(m, {m, Witness})
  /\ node' = [node EXCEPT ![m] = Elected(m, node[m].term, "solo")]
  /\ UNCHANGED <<record, swaps, history>>

\* Rule 8. The server releases only a log whose end the peer can rebuild.
Release(m) ==
  LET n == node[m] IN
  /\ n.role = "solo" /\ record = Held(m, n.term)
  /\ node' = [node EXCEPT ![m] = [Following(m, n.term) EXCEPT !.claim.end = Len(n.log)]]
  /\ swaps' = swaps \cup {[old |-> record, new |-> [record EXCEPT !.released = n.log, !.base = n.claim.base]]}
  /\ UNCHANGED <<record, history>>

Adopt(m) ==
  /\ record.released # <<>> /\ record.holder # m /\ node[m].term <= record.term
  /\ HasClaim(m) => Precedes(node[m].claim, record.base)
  /\ \A i \in DOMAIN record.released :
       ~StartsWith(node[m].log, Prefix(record.released, i)) => record.released[i].voters = record.released[i - 1].voters
  /\ node' = [node EXCEPT ![m] = [Following(m, record.term) EXCEPT !.log = record.released]]
  /\ UNCHANGED <<record, swaps, history>>

\* Rule 9.
Recreate(m) ==
  LET claim == node[m].claim IN
  /\ record = IF Variant = "no placeholder" THEN Missing ELSE Placeholder
  /\ HasClaim(m)
  /\ claim.term = node[m].term \/ Variant = "recreates after a vote"
  /\ claim.end = 0 \/ Variant = "recreates after a release"
  /\ swaps' = swaps \cup {SwapFor(m, claim.term)}
  /\ UNCHANGED <<node, record, history>>

\* A write keeps the voters. A change adds or removes one, after the previous change is committed.
\* A removed voter never returns, because its successor has a new ID.
Propose(m, voters) ==
  /\ Leads(m) /\ HasSpace(m)
  /\ \/ voters = Last(m).voters
     \/ /\ ~Lies /\ ~Images /\ HasCommittedInTerm(m) /\ Last(m).voters = Stored(m)
        /\ Cardinality((voters \ Stored(m)) \cup (Stored(m) \ voters)) = 1
        /\ voters \cap Members # {}
        /\ \A i \in DOMAIN node[m].log : node[m].log[i].voters \cap voters \subseteq Stored(m)
  /\ node' = [node EXCEPT ![m] = Appended(@, voters)]
  /\ UNCHANGED <<record, swaps, history>>

\* Brings the peer's log up to entry n.
Replicate(m, n) ==
  LET p == PeerOf(m)
      sent == Prefix(node[m].log, n)
      log == IF StartsWith(node[p].log, sent) THEN node[p].log ELSE sent
      commit == Smaller(Len(log), Larger(node[p].commit, Smaller(node[m].commit, n)))
  IN /\ Leads(m) /\ ~Alarm /\ node[p].term <= node[m].term /\ n \in node[m].acked .. Len(node[m].log)
     /\ node' = [node EXCEPT ![m].acked = n,
                             ![p] = [Following(p, node[m].term) EXCEPT !.log = log, !.commit = commit]]
     /\ UNCHANGED <<record, swaps, history>>

\* Rule 4: the witness counts as having whatever its solo leader has.
Commit(m, n) ==
  LET copies == {m} \cup (IF node[m].acked >= n THEN {PeerOf(m)} ELSE {})
                    \cup (IF node[m].role = "solo" THEN {Witness} ELSE {})
      committed == Prefix(node[m].log, n)
  IN /\ Leads(m) /\ n \in node[m].commit + 1 .. Len(node[m].log)
     /\ node[m].log[n].term = node[m].term /\ Majority(m, copies)
     /\ node' = [node EXCEPT ![m].commit = n]
     /\ history' = IF StartsWith(committed, history) THEN committed ELSE history
     /\ UNCHANGED <<record, swaps>>

\* Rule 10. It only rejects votes, so it is left out without Images.
NotePaired(m) ==
  /\ node[m].role = "paired" /\ HasCommittedInTerm(m) /\ record.term < node[m].term
  /\ paired' = node[m].term /\ swaps' = Surviving
  /\ UNCHANGED <<node, record, history, image>>

KeepImage(m) ==
  /\ image.state = "none"
  /\ image' = [state |-> "kept", of |-> m, disk |-> Following(m, node[m].term)]
  /\ UNCHANGED <<node, record, swaps, history, paired>>

\* Both members restart. This assumes that the witness has learned of the last term in the peer's log.
RestoreImage(m) ==
  LET p == PeerOf(m) IN
  /\ image.state = "kept" /\ image.of = m /\ Last(p).term <= Larger(record.term, paired)
  /\ node' = [node EXCEPT ![m] = image.disk, ![p] = Following(p, node[p].term)]
  /\ image' = [state |-> "restored"] /\ swaps' = {}
  /\ UNCHANGED <<record, history, paired>>

Step ==
  \/ \E m \in Members :
       \/ ElectByPeer(m) \/ NextTerm(m) \/ AskWitness(m) \/ Claim(m) \/ LeadSolo(m)
       \/ Lie(m) \/ (~Images /\ Release(m)) \/ Adopt(m) \/ Recreate(m)
       \/ \E voters \in SUBSET (Members \cup {Witness}) : Propose(m, voters)
       \/ \E n \in 1..LengthMax : Replicate(m, n) \/ Commit(m, n)
  \/ \E s \in swaps : Swap(s)
  \/ ~Images /\ DeleteRecord

Next ==
  \/ Step /\ UNCHANGED <<paired, image>>
  \/ Images /\ \E m \in Members : NotePaired(m) \/ KeepImage(m) \/ RestoreImage(m)

Spec == Init /\ [][Next]_<<node, record, swaps, history, paired, image>>

OneLeaderPerTerm == \A m \in Members : ~(Leads(m) /\ Leads(PeerOf(m)) /\ node[m].term = node[PeerOf(m)].term)

NoWriteIsLost == \A m \in Members : StartsWith(history, Prefix(node[m].log, node[m].commit))

NoFalseAlarm == ~Alarm

\* The members exchange nothing but their claims during an alarm, so it starts at their first contact.
Committed(m) == Prefix(node[m].log, node[m].commit)
DivergenceIsDetected == Alarm \/ \E m \in Members : StartsWith(Committed(m), Committed(PeerOf(m)))
BothCopiesAreKept == [][image' = image => \A m \in Members : StartsWith(node'[m].log, Committed(m))]_node

\* A solo leader serves linearizable reads without contacting its peer or the witness.
NoReadIsStale == \A m \in Members :
  node[m].role = "solo" /\ HasCommittedInTerm(m) /\ Majority(m, {m, Witness}) => node[m].commit = Len(history)

\* A follower that has an entry of its leader's term can take over, unless the witness has granted a later term.
FollowerCanTakeOver == \A m \in Members :
  LET p == PeerOf(m) IN
  node[m].role = "paired" /\ Last(p).term = node[m].term /\ record.term <= node[m].term => Allows(p, node[m].term + 1)
=============================================================================
