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
EXTENDS Naturals, Sequences, FiniteSets, TLC

CONSTANTS
  Members,
  Witness,
  TermMax,
  LengthMax,
  Variant   \* "correct", or one of the wrong designs below

VARIABLES
  node,     \* the state of each member
  record,   \* the witness
  swaps,    \* compare-and-swaps in flight
  history   \* every entry that a leader has committed; no action depends on it

Free == [term |-> 0, holder |-> Witness]
Missing == [term |-> TermMax + 1, holder |-> Witness]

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

Appended(n, voters) == [n EXCEPT !.log = Append(@, [term |-> n.term, voters |-> voters])]
Elected(m, term, role) == Appended([node[m] EXCEPT !.term = term, !.role = role, !.acked = 0], Last(m).voters)
Following(m, term) == [node[m] EXCEPT !.term = term, !.role = "follower", !.acked = 0]
HasSpace(m) == Len(node[m].log) < LengthMax
MayCampaign(m) == m \in Voters(m) /\ node[m].term < TermMax /\ HasSpace(m)

Init ==
  \E voters \in {Members, Members \cup {Witness}} :
    /\ history = <<[term |-> 0, voters |-> voters]>>
    /\ node = [m \in Members |-> [term |-> 0, role |-> "follower", log |-> history, commit |-> 1, acked |-> 0]]
    /\ record = Free
    /\ swaps = {}

\* Rule 2.
Seen == IF record = Missing /\ Variant = "missing is free" THEN Free ELSE record
Allows(m, term) ==
  /\ term > Seen.term
  /\ \/ Seen.holder \in {m, Witness}
     \/ Last(m).term > Seen.term
     \/ Variant = "same term" /\ Last(m).term = Seen.term
     \/ Variant = "only votes"
SwapFor(m, term) == [old |-> record, new |-> [term |-> term, holder |-> m]]

\* Rules 1 and 5. A single voter needs no peer.
ElectByPeer(m) ==
  LET p == PeerOf(m)
      term == node[m].term + 1
      isCurrent == \/ Last(m).term > Last(p).term
                   \/ Last(m).term = Last(p).term /\ Len(node[m].log) >= Len(node[p].log)
  IN /\ MayCampaign(m)
     /\ IF Majority(m, {m})
        THEN node' = [node EXCEPT ![m] = Elected(m, term, "paired")]
        ELSE /\ Majority(m, Members) /\ term > node[p].term /\ isCurrent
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
  LET term == node[m].term + 1
      resumes == Variant = "holder resumes" /\ record.holder = m
  IN /\ MayCampaign(m) /\ Witness \in Voters(m) /\ Allows(m, term)
     /\ node' = [node EXCEPT ![m] = [Following(m, term) EXCEPT !.role = IF resumes THEN "granted" ELSE "asking"]]
     /\ swaps' = IF resumes THEN swaps ELSE swaps \cup {SwapFor(m, term)}
     /\ UNCHANGED <<record, history>>

\* The other swaps expect an earlier record, so they have failed.
Swap(s) ==
  LET m == s.new.holder IN
  /\ s.old = record
  /\ record' = s.new
  /\ swaps' = {}
  /\ node' = IF node[m].role = "asking" /\ node[m].term = s.new.term
             THEN [node EXCEPT ![m].role = "granted"] ELSE node
  /\ UNCHANGED history

DeleteRecord == record' = Missing /\ swaps' = {} /\ UNCHANGED <<node, history>>

\* The response may arrive long after the swap.
LeadSolo(m) ==
  /\ node[m].role = "granted" /\ Majority(m, {m, Witness})
  /\ node' = [node EXCEPT ![m] = Elected(m, node[m].term, "solo")]
  /\ UNCHANGED <<record, swaps, history>>

\* A write keeps the voters. A change adds or removes one, after the previous change is committed.
\* A removed voter never returns, because its successor has a new ID.
Propose(m, voters) ==
  /\ Leads(m) /\ HasSpace(m)
  /\ \/ voters = Last(m).voters
     \/ /\ HasCommittedInTerm(m) /\ Last(m).voters = Stored(m)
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
  IN /\ Leads(m) /\ node[p].term <= node[m].term /\ n \in node[m].acked .. Len(node[m].log)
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

Next ==
  \/ \E m \in Members :
       \/ ElectByPeer(m) \/ NextTerm(m) \/ AskWitness(m) \/ LeadSolo(m)
       \/ \E voters \in SUBSET (Members \cup {Witness}) : Propose(m, voters)
       \/ \E n \in 1..LengthMax : Replicate(m, n) \/ Commit(m, n)
  \/ \E s \in swaps : Swap(s)
  \/ DeleteRecord

Spec == Init /\ [][Next]_<<node, record, swaps, history>>
Symmetry == Permutations(Members)

OneLeaderPerTerm == \A m \in Members : ~(Leads(m) /\ Leads(PeerOf(m)) /\ node[m].term = node[PeerOf(m)].term)

NoWriteIsLost == \A m \in Members : StartsWith(history, Prefix(node[m].log, node[m].commit))

\* A solo leader serves linearizable reads without contacting its peer or the witness.
NoReadIsStale == \A m \in Members :
  node[m].role = "solo" /\ HasCommittedInTerm(m) /\ Majority(m, {m, Witness}) => node[m].commit = Len(history)

\* A follower that has an entry of its leader's term can take over, unless the witness has granted a later term.
FollowerCanTakeOver == \A m \in Members :
  LET p == PeerOf(m) IN
  node[m].role = "paired" /\ Last(p).term = node[m].term /\ record.term <= node[m].term => Allows(p, node[m].term + 1)
=============================================================================
