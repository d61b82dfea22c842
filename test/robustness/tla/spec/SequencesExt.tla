---------------------------- MODULE SequencesExt ----------------------------
\* The subset of this TLA+ community module that etcd's specification uses.
LOCAL INSTANCE Naturals
LOCAL INSTANCE Sequences

ToSet(seq) == {seq[at] : at \in DOMAIN seq}

IsPrefix(part, whole) ==
  /\ Len(part) <= Len(whole)
  /\ part = SubSeq(whole, 1, Len(part))

\* Left fold with next(element, accumulator).
FoldSeq(next(_, _), start, seq) ==
  LET upTo[count \in 0..Len(seq)] == IF count = 0 THEN start ELSE next(seq[count], upTo[count - 1])
  IN upTo[Len(seq)]

\* The first index whose element satisfies Passes, or 0.
SelectInSeq(seq, Passes(_)) ==
  LET RECURSIVE From(_)
      From(at) == IF at > Len(seq) THEN 0 ELSE IF Passes(seq[at]) THEN at ELSE From(at + 1)
  IN From(1)

\* The last index in from..to whose element satisfies Passes, or 0.
SelectLastInSubSeq(seq, from, to, Passes(_)) ==
  LET RECURSIVE Back(_)
      Back(at) == IF at < from THEN 0 ELSE IF Passes(seq[at]) THEN at ELSE Back(at - 1)
  IN Back(to)
=============================================================================
