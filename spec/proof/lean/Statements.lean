/-!
Everything that Lean proves about Raft: the structure `Everything` at the end, and the definitions that it uses.
This is the only Lean file that you have to read. It imports nothing. `../README.md` explains the machine.
-/
set_option autoImplicit false
set_option linter.unusedVariables false
namespace Quorate

abbrev Server := Nat
abbrev Term := Nat
abbrev Index := Nat
abbrev Read := Nat
/-- The real time, in a unit as small as you like. -/
abbrev Time := Nat
/-- Any set of servers. -/
abbrev Quorum := Server → Bool

/-- `outgoing` is empty, or has the voters of `C_old` during joint consensus. -/
structure Configuration where
  voters : List Server
  outgoing : List Server
deriving DecidableEq

def isMajority (half : List Server) (Q : Quorum) : Bool := 2 * half.countP Q > half.length

/-- `Configuration::is_quorum` of the code. `Table.lean` compares the two. -/
def Configuration.isQuorum (c : Configuration) (Q : Quorum) : Bool :=
  isMajority c.voters Q && (c.outgoing.isEmpty || isMajority c.outgoing Q)

/-- Every quorum of `a` shares a server with every quorum of `b`. -/
def Meet (a b : Configuration) : Prop := ∀ Q R, a.isQuorum Q → b.isQuorum R → ∃ n, Q n ∧ R n

/-- How joint consensus gets from one configuration to the next. A change of learners keeps the voters. -/
inductive Change : Configuration → Configuration → Prop
  | keep (c) : Change c c
  | enter (old new) : Change ⟨old, []⟩ ⟨new, old⟩
  | leave (old new) : Change ⟨new, old⟩ ⟨new, []⟩

structure Entry where
  term : Term
  command : Nat
  configuration : Option Configuration
deriving DecidableEq

/-- The latest entry comes first, so a prefix of a log is a suffix of the list. -/
abbrev Log := List Entry
def IsPrefix (p l : Log) : Prop := p <:+ l
infix:50 " ⊑ " => IsPrefix
notation:50 p:51 " ⊏ " l:51 => p ⊑ l ∧ p ≠ l
notation:50 t:51 " ≺ " u:51 => t ≤ u ∧ t ≠ u

def zero : Term := 0
def empty : Log := []
def length (l : Log) : Index := l.length
def last : Log → Term
  | [] => 0
  | e :: _ => e.term
/-- The longest prefix that ends with a configuration. -/
def config : Log → Log
  | [] => []
  | e :: l => if e.configuration.isSome then e :: l else config l
/-- `l` with `q` in place of its prefix `p`. -/
def replace (l p q : Log) : Log := l.take (l.length - p.length) ++ q
def member (n : Server) (Q : Quorum) : Prop := Q n
def update {α β : Type} [DecidableEq α] (f : α → β) (a : α) (b : β) : α → β := fun x => if x = a then b else f x

structure Cluster where
  founders : Configuration
  /-- Whether the servers use pre-vote and the promise. -/
  polling : Prop
  /-- When the server's clock ends a lease that began at this instant. -/
  expiry : Server → Time → Time
  /-- The same for a promise not to vote. -/
  release : Server → Time → Time
  /-- The first of two assumptions: a lease outlasts no promise that began with it or later. -/
  drift : ∀ c n i j, i ≤ j → expiry c i ≤ release n j
  /-- The second: no clock goes back, so a later promise ends no earlier. -/
  steady : ∀ n i j, i ≤ j → release n i ≤ release n j

/-- The configuration in force at the end of a log. -/
def Cluster.members (C : Cluster) : Log → Configuration
  | [] => C.founders
  | e :: l => e.configuration.getD (C.members l)
def Cluster.quorum (C : Cluster) (l : Log) (Q : Quorum) : Prop := (C.members l).isQuorum Q
def Cluster.meet (C : Cluster) (p q : Log) : Prop := Meet (C.members p) (C.members q)

-- From here on, `spec/proof/opinions` writes this file from the page.

structure State where
  term : Server → Term                           -- the term on the server's disk
  log : Server → Log                             -- the log on its disk
  commit_index : Server → Log                    -- its log in memory, up to its commit index
  applied : Server → Log → Prop                  -- its commit index has covered this log
  voted : Server → Term → Server → Prop          -- the first voted for the second in this term
  asked : Server → Term → Log → Prop             -- the server asked for votes in this term, with this log
  acked : Server → Log → Prop                    -- the server has acknowledged this log, in its last term
  won : Server → Term → Prop                     -- the server was elected in this term
  led : Term → Prop                              -- the term has a leader:
  leader : Term → Server                         -- the server
  start : Term → Log                             -- the log that it began with
  first : Term → Log                             -- that log with the first entry of the term
  electors : Term → Quorum                       -- the servers that elected it
  created : Log → Prop                           -- some leader had this log
  committed : Log → Prop                         -- a leader committed this log by counting its copies:
  counted : Log → Log                            -- all that the leader had in its log then
  counters : Log → Quorum                        -- the servers with the copies
  basis : Log → Log                              -- what its leader had committed before this configuration
  reading : Read → Prop                          -- a leader has received this read:
  round : Read → Term                            -- in this term
  index : Read → Log                             -- the log up to the index at which it may be served
  known : Read → Log → Prop                      -- this log was committed by then
  earlier : Read → Term → Prop                   -- this term had a leader by then
  confirmed : Read → Server → Prop               -- the server still accepted that leader afterwards
  answered : Read → Prop                         -- the read was answered
  now : Time                                     -- the real time
  promise : Server → Time                        -- when the server's latest promise began
  heard : Server → Term → Time → Prop            -- it has answered a request of this term, made then or later
  told : Term → Prop                             -- the leader of the term has told a server to campaign
  heir : Server → Term → Prop                    -- the server campaigns in this term because it was told to
  teller : Term → Term                           -- by the leader of this term
  arrived : Read → Time                          -- when the leader looked at its clock for this read
  leased : Read → Prop                           -- the read was answered by a lease
  polled : Server → Term → Time → Log → Prop     -- the server began a round of pre-votes in this term, then, with this log
  backed : Server → Server → Term → Time → Prop  -- the first granted a pre-vote to that round of the second
  granted : Server → Time                        -- when the server granted its latest pre-vote
  in_contact : Server → Time → Prop              -- the server heard a leader less than an election timeout before then
  doubting : Server → Time → Prop                -- since one such request, it has believed its leader to be gone
  elected : Term → Time                          -- when the leader of the term was elected
  resigned : Term → Prop                         -- the leader of the term has stepped down or crashed
  lost : Term → Prop                             -- a quorum has granted its pre-votes to a round of this term:
  rival : Term → Server                          -- the server that polled
  rival_time : Term → Time                       -- when its round began
  rival_log : Term → Log                         -- its log
  backers : Term → Quorum                        -- the quorum

/-- `y` is `l` and one more entry. -/
def next (C : Cluster) (s : State) (l y : Log) : Prop :=
  l ⊏ y ∧ (∀ (z : Log), z ⊏ y → z ⊑ l)

/-- `l` is the log of the leader of term `t`, with all that it has appended. -/
def whole (C : Cluster) (s : State) (l : Log) (t : Term) : Prop :=
  s.led t ∧ s.created l ∧ last l = t ∧ (∀ (x : Log), s.created x ∧ last x = t → x ⊑ l)

/-- `l` has everything that was committed in terms before `t`. -/
def complete (C : Cluster) (s : State) (l : Log) (t : Term) : Prop :=
  ∀ (p : Log), s.committed p ∧ last p ≺ t → p ⊑ l

/-- A later leader, of term `t` at the latest, did not have `p`. -/
def replaced (C : Cluster) (s : State) (p : Log) (t : Term) : Prop :=
  ∃ (u : Term), last p ≺ u ∧ u ≤ t ∧ s.led u ∧ ¬(p ⊑ s.start u)

/-- `n` does not lead. -/
def idle (C : Cluster) (s : State) (n : Server) : Prop :=
  s.won n (s.term n) → s.resigned (s.term n)

/-- Since `i`, `m` has never been without a leader's request for an election timeout, nor doubted that leader.
-/
def hears (C : Cluster) (s : State) (m : Server) (i : Time) : Prop :=
  ∀ (k : Time), i ≤ k ∧ k ≤ s.now → s.in_contact m k ∧ ¬s.doubting m k

/-- `m` has led term `t` since before `i`. -/
def leads (C : Cluster) (s : State) (m : Server) (t : Term) (i : Time) : Prop :=
  s.won m t ∧ s.elected t ≺ i ∧ s.term m ≤ t ∧ ¬s.resigned t

/-- Since each round of term `t` began, all servers of some quorum have led or kept hearing a leader. That
quorum is of the round's configuration, or of one whose quorums meet the round's. -/
def defended (C : Cluster) (s : State) (t : Term) : Prop :=
  ∀ (c : Server) (i : Time) (l : Log), s.polled c t i l → (∃ (p : Log) (R : Quorum), C.meet (config l) p
    ∧ C.quorum p R ∧ (∀ (m : Server), member m R → hears C s m i ∨ leads C s m t i))

structure Initially (C : Cluster) (s : State) : Prop where
  Nothing : (∀ (n : Server) (l : Log), s.term n = zero ∧ s.log n = empty ∧ s.commit_index n = empty
    ∧ ¬s.applied n l) ∧ (∀ (n : Server) (t : Term) (c : Server) (l : Log), ¬s.voted n t c ∧ ¬s.asked n t l
    ∧ ¬s.acked n l) ∧ (∀ (n : Server) (t : Term) (l : Log), ¬s.won n t ∧ ¬s.led t ∧ ¬s.committed l)
    ∧ s.created empty ∧ (∀ (l : Log), s.created l → l = empty)
    ∧ (∀ (r : Read) (l : Log) (t : Term) (n : Server), ¬s.reading r ∧ ¬s.known r l ∧ ¬s.earlier r t
    ∧ ¬s.confirmed r n ∧ ¬s.answered r)
  NoLease : ∀ (n : Server) (t : Term) (i : Time) (c : Server) (r : Read), ¬s.heard n t i ∧ ¬s.told t
    ∧ ¬s.heir c t ∧ ¬s.leased r
  NoPoll : (∀ (c : Server) (t : Term) (i : Time) (l : Log) (n : Server), ¬s.polled c t i l ∧ ¬s.backed n c t i
    ∧ ¬s.in_contact n i) ∧ (∀ (t : Term) (n : Server) (i : Time), ¬s.resigned t ∧ ¬s.lost t ∧ ¬s.doubting n i)

inductive Step (C : Cluster) (s : State) : State → Prop
  /-- A server hears of a later term. -/
  | raise_term (n : Server) (t : Term) (j : Time)
    (_ : s.term n ≺ t)
    (promise_on_term_change : j = s.promise n)
    (_ : ∃ (m : Server), t ≤ s.term m)
    : Step C s { s with term := update s.term n t, promise := update s.promise n j }
  /-- A server asks for votes in a new term, and votes for itself. -/
  | campaign (c : Server) (t : Term)
    (become_candidate : s.term c ≺ t)
    (promise_permits_campaign : C.release c (s.promise c) ≤ s.now)
    (tally_pre_votes : C.polling → (∀ (u : Term), s.term c ≤ u ∧ u ≺ t → s.lost u))
    : Step C s { s with
      term := update s.term c t
      voted := fun c' t' c'' => s.voted c' t' c'' ∨ c' = c ∧ t' = t ∧ c'' = c
      asked := fun c' t' l' => s.asked c' t' l' ∨ c' = c ∧ t' = t ∧ l' = s.log c }
  /-- A server votes for a candidate whose log is at least as up to date as its own. -/
  | vote (c : Server) (t : Term) (l : Log) (n : Server)
    (_ : s.asked c t l)
    (votes_for_term : s.term n ≤ t)
    (vote_is_free : ∀ (d : Server), s.voted n t d → d = c)
    (log_is_up_to_date : last (s.log n) ≺ last l ∨ last (s.log n) = last l ∧ length (s.log n) ≤ length l)
    (promise_permits_vote : C.release n (s.promise n) ≤ s.now ∨ s.heir c t)
    : Step C s { s with
      term := update s.term n t
      voted := fun n' t' c' => s.voted n' t' c' ∨ n' = n ∧ t' = t ∧ c' = c }
  /-- A candidate counts the votes of a quorum, and creates the first entry of its term. -/
  | elect (c : Server) (t : Term) (l y : Log) (Q : Quorum)
    (_ : s.asked c t l)
    (_ : next C s l y ∧ last y = t ∧ config y = config l)
    (leads_after_restart : ¬s.won c t)
    (counts_vote : ∀ (n : Server), member n Q → s.voted n t c)
    (is_quorum : C.quorum (config l) Q)
    : Step C s { s with
      won := fun c' t' => s.won c' t' ∨ c' = c ∧ t' = t
      led := fun t' => s.led t' ∨ t' = t
      leader := update s.leader t c
      start := update s.start t l
      first := update s.first t y
      electors := update s.electors t Q
      elected := update s.elected t s.now
      created := fun y' => s.created y' ∨ y' = y }
  /-- A leader appends a command. -/
  | append (l : Log) (t : Term) (y : Log)
    (_ : whole C s l t ∧ next C s l y ∧ last y = t ∧ config y = config l)
    : Step C s { s with created := fun y' => s.created y' ∨ y' = y }
  /-- A leader appends a configuration. It has committed `p` before. -/
  | configure (l : Log) (t : Term) (y p : Log)
    (_ : whole C s l t ∧ next C s l y ∧ last y = t ∧ config y = y)
    (_ : s.committed p ∧ p ⊑ l)
    (has_committed_in_term : last p = t)
    (follows_configuration : config p = config l)
    (enter_joint : C.meet (config l) y)
    : Step C s { s with created := fun y' => s.created y' ∨ y' = y, basis := update s.basis y p }
  /-- A server accepts the entries of `x` after `p`, from a leader with the log `l`. Its own log is `q` up to
  there, and `w` afterwards. It acknowledges the leader's log up to `a`. -/
  | accept (t : Term) (l x p q : Log) (n : Server) (w a : Log)
    (_ : s.led t ∧ s.created l ∧ last l = t)
    (_ : x ⊑ l ∧ p ⊑ x)
    (_ : length q = length p ∧ q ⊑ s.log n)
    (_ : w = replace x p q ∨ w = s.log n ∧ replace x p q ⊑ w)
    (_ : a ⊑ l ∧ length a ≤ length w)
    (takes_entries_of : s.term n ≤ t)
    (prev_matches : last q = last p)
    (conflicts : replace x p q ⊑ s.log n → w = s.log n)
    (acknowledged : a ⊑ x)
    : Step C s { s with
      term := update s.term n t
      log := update s.log n w
      acked := fun n' e => s.acked n' e ∨ n' = n ∧ e ⊑ a ∧ last e = t }
  /-- A leader counts the copies of `p`, and commits it. -/
  | commit (l : Log) (t : Term) (p : Log) (Q : Quorum)
    (_ : whole C s l t ∧ p ⊑ l)
    (_ : ∀ (q : Log), s.committed q ∧ last q = t → q ⊏ p)
    (may_commit : last p = t)
    (is_quorum : C.quorum (config l) Q)
    (counts_answer : ∀ (n : Server), member n Q → s.acked n p)
    : Step C s { s with
      committed := fun p' => s.committed p' ∨ p' = p
      counted := update s.counted p l
      counters := update s.counters p Q
      commit_index := update s.commit_index (s.leader t) p
      applied := fun n' e => s.applied n' e ∨ n' = s.leader t ∧ e ⊑ p }
  /-- A follower moves its commit index to the end of `e`. A request or a snapshot ends with `x`, and carries
  the commit index `z` of a leader with the log `l`. The follower's log in memory is `w`. -/
  | learn (c : Server) (z l x q w e : Log) (n : Server)
    (_ : s.applied c z ∧ z ⊑ l ∧ s.created l ∧ x ⊑ l)
    (_ : length q = length x ∧ q ⊑ w ∧ s.created w ∧ e ⊑ w)
    (prev_matches : last q = last x)
    (follower_commit : length e ≤ length z ∧ length e ≤ length x)
    : Step C s { s with
      commit_index := update s.commit_index n e
      applied := fun n' a => s.applied n' a ∨ n' = n ∧ a ⊑ e }
  /-- A server's commit index falls back to its snapshot `e`. It has forgotten whom it heard, so it promises
  again. -/
  | restart (e : Log) (n : Server) (j : Time)
    (may_compact : e = empty ∨ s.applied n e)
    (promise_on_restart : s.now ≤ j)
    : Step C s { s with commit_index := update s.commit_index n e, promise := update s.promise n j }
  /-- A leader receives a read, and notes at which index it may be served. -/
  | read (r : Read) (l : Log) (t : Term) (x : Log)
    (_ : ¬s.reading r ∧ whole C s l t ∧ x ⊑ l)
    (read_index : s.first t ⊑ x ∧ (∀ (q : Log), s.committed q ∧ last q = t → q ⊑ x))
    : Step C s { s with
      reading := fun r' => s.reading r' ∨ r' = r
      round := update s.round r t
      index := update s.index r x
      known := fun r' q => s.known r' q ∨ r' = r ∧ s.committed q
      earlier := fun r' u => s.earlier r' u ∨ r' = r ∧ s.led u
      arrived := update s.arrived r s.now }
  /-- A server answers a request that its leader has made after it received the read. -/
  | confirm (r : Read) (n : Server)
    (_ : s.reading r)
    (confirms : s.term n ≤ s.round r)
    : Step C s { s with
      term := update s.term n (s.round r)
      confirmed := fun r' n' => s.confirmed r' n' ∨ r' = r ∧ n' = n }
  /-- A leader answers a read that a quorum has confirmed. -/
  | answer (r : Read) (l : Log) (Q : Quorum)
    (_ : s.reading r ∧ whole C s l (s.round r))
    (confirms_round : ∀ (n : Server), member n Q → s.confirmed r n)
    (is_quorum : C.quorum (config l) Q)
    : Step C s { s with answered := fun r' => s.answered r' ∨ r' = r }
  /-- Time passes. -/
  | tick (i : Time)
    (_ : s.now ≤ i)
    : Step C s { s with now := i }
  /-- A server answers a request that the leader has made at `i`. It received it at `j`. Its promise begins at
  `h`. -/
  | hear (t : Term) (i j : Time) (n : Server) (h : Time)
    (_ : s.led t ∧ i ≤ s.now ∧ j ≤ s.now)
    (confirms : s.term n ≤ t)
    (lease_start : i ≤ j)
    (promise_on_contact : h = j ∧ s.promise n ≤ h)
    : Step C s { s with
      term := update s.term n t
      promise := update s.promise n h
      heard := fun n' t' k => s.heard n' t' k ∨ n' = n ∧ t' = t ∧ k ≤ i
      in_contact := fun n' k => s.in_contact n' k ∨ n' = n ∧ s.now ≺ k ∧ k ≺ C.release n j }
  /-- A server believes that its leader is gone, and moves the beginning of its promise back to `j`. -/
  | lose_leader (n : Server) (j : Time)
    (promise_on_leader_lost : ∀ (t : Term) (i : Time), s.heard n t i → i ≤ j)
    : Step C s { s with
      promise := update s.promise n j
      doubting := fun n' k => s.doubting n' k ∨ n' = n ∧ s.in_contact n k }
  /-- A leader tells a server to campaign. -/
  | hand_over (t : Term)
    (_ : s.led t)
    : Step C s { s with told := fun t' => s.told t' ∨ t' = t }
  /-- A server that was told so campaigns in the very next term, despite its promise. -/
  | take_over (u : Term) (c : Server) (t : Term)
    (_ : s.led u ∧ s.term c ≺ t ∧ (∀ (v : Term), v ≺ t → v ≤ s.term c))
    (claims_handover : s.told u)
    (obeys_timeout_now : s.term c = u)
    : Step C s { s with
      term := update s.term c t
      voted := fun c' t' c'' => s.voted c' t' c'' ∨ c' = c ∧ t' = t ∧ c'' = c
      asked := fun c' t' l' => s.asked c' t' l' ∨ c' = c ∧ t' = t ∧ l' = s.log c
      heir := fun c' t' => s.heir c' t' ∨ c' = c ∧ t' = t
      teller := update s.teller t u }
  /-- A leader answers a read because a quorum has answered requests that it made at `i` or later. -/
  | answer_by_lease (r : Read) (l : Log) (i : Time) (Q : Quorum)
    (_ : s.reading r ∧ whole C s l (s.round r))
    (lease_until : s.term (s.leader (s.round r)) ≤ s.round r)
    (lease_survives : ¬s.told (s.round r))
    (lease_end : s.arrived r ≺ C.expiry (s.leader (s.round r)) i)
    (reached_by_quorum : ∀ (n : Server), member n Q → n = s.leader (s.round r) ∨ s.heard n (s.round r) i)
    (is_quorum : C.quorum (config l) Q)
    : Step C s { s with
      answered := fun r' => s.answered r' ∨ r' = r
      leased := fun r' => s.leased r' ∨ r' = r }
  /-- A leader steps down or crashes. -/
  | resign (t : Term)
    (_ : s.led t)
    : Step C s { s with resigned := fun t' => s.resigned t' ∨ t' = t }
  /-- A server begins a round of pre-votes. Its log in memory is `l`. -/
  | poll (l : Log) (c : Server)
    (_ : s.created l)
    : Step C s { s with
      polled := fun c' t' h' l' => s.polled c' t' h' l' ∨ c' = c ∧ t' = s.term c ∧ h' = s.now ∧ l' = l }
  /-- A server grants a pre-vote, to another server or to itself. -/
  | pre_vote (c : Server) (t : Term) (i : Time) (l : Log) (n : Server)
    (_ : s.polled c t i l)
    (promise_permits_pre_vote : C.release n (s.promise n) ≤ s.now)
    (leader_may_vote : idle C s n)
    : Step C s { s with
      backed := fun n' c' t' i' => s.backed n' c' t' i' ∨ n' = n ∧ c' = c ∧ t' = t ∧ i' = i
      granted := update s.granted n s.now }
  /-- A server counts the pre-votes of a quorum. It may campaign then. -/
  | tally (c : Server) (t : Term) (i : Time) (l : Log) (Q : Quorum)
    (_ : s.polled c t i l)
    (counts_pre_vote : ∀ (n : Server), member n Q → s.backed n c t i)
    (is_quorum : C.quorum (config l) Q)
    : Step C s { s with
      lost := fun t' => s.lost t' ∨ t' = t
      rival := update s.rival t c
      rival_time := update s.rival_time t i
      rival_log := update s.rival_log t l
      backers := update s.backers t Q }

structure Theorems (C : Cluster) (s : State) : Prop where
  /-- A term has at most one leader. -/
  ElectionSafety : ∀ (c : Server) (t : Term) (d : Server), s.won c t ∧ s.won d t → c = d
  /-- A leader begins with everything that was committed in earlier terms. -/
  LeaderCompleteness : ∀ (p : Log) (t : Term), s.committed p ∧ s.led t ∧ last p ≺ t → p ⊑ s.start t
  /-- Of two committed logs, one is a prefix of the other. -/
  OneHistory : ∀ (p q : Log), s.committed p ∧ s.committed q → p ⊑ q ∨ q ⊑ p
  /-- No two servers ever commit different entries at the same index. -/
  StateMachineSafety : ∀ (p q a b : Log), s.committed p ∧ s.committed q ∧ a ⊑ p ∧ b ⊑ q ∧ length a = length b
    → a = b
  /-- No two servers ever apply different entries at the same index, whether they lead or follow. -/
  CommitIndex : ∀ (n : Server) (a : Log) (m : Server) (b : Log), s.applied n a ∧ s.applied m b
    ∧ length a = length b → a = b
  /-- If the logs of two leaders end with the same term at the same index, they are the same. -/
  OneEntry : ∀ (p q : Log), s.created p ∧ s.created q ∧ last p = last q ∧ length p = length q → p = q
  /-- If two servers hold entries of the same term at the same index, their logs agree up to there. -/
  LogMatching : ∀ (a : Log) (n : Server) (b : Log) (m : Server), a ⊑ s.log n ∧ b ⊑ s.log m ∧ last a = last b
    ∧ length a = length b → a = b
  /-- A read covers everything that was committed when the leader received it. -/
  ReadIndex : ∀ (r : Read) (p : Log), s.answered r ∧ s.known r p → p ⊑ s.index r
  /-- If a leader serves a read by its lease, no later term had a leader when it looked at its clock. -/
  LeaseExclusive : ∀ (r : Read) (u : Term), s.leased r ∧ s.earlier r u → u ≤ s.round r
  /-- A read by a lease covers everything that was committed when the leader looked at its clock. -/
  LeaseRead : ∀ (r : Read) (p : Log), s.leased r ∧ s.known r p → p ⊑ s.index r
  /-- If two logs have everything that was committed before a term, their quorums meet, after any chain of
  membership changes. -/
  QuorumIntersection : ∀ (a b : Log) (t : Term), s.created a ∧ s.created b ∧ last a ≺ t ∧ last b ≺ t
    ∧ complete C s a t ∧ complete C s b t → C.meet (config a) (config b)
  /-- A server votes for at most one candidate a term. The machine never forgets a vote: Refines and
  VoteDurability check that the code does not. -/
  OneVote : ∀ (n : Server) (t : Term) (c d : Server), s.voted n t c ∧ s.voted n t d → c = d
  /-- With pre-vote, no server gets beyond a term while a quorum keeps hearing its leader, unless that leader
  hands over. -/
  NonDisruption : ∀ (t : Term) (n : Server), C.polling ∧ defended C s t ∧ ¬s.told t → s.term n ≤ t

-- The part from the page ends here.

inductive Reachable (C : Cluster) : State → Prop
  | start {s} : Initially C s → Reachable C s
  | step {s s'} : Reachable C s → Step C s s' → Reachable C s'

structure Everything : Prop where
  /-- The page's theorems hold after every run of every cluster. -/
  theorems : ∀ C s, Reachable C s → Theorems C s
  /-- Quorums meet within a configuration, and along each step of joint consensus, for any voters. -/
  quorums_meet : ∀ a b, Change a b → Meet a b
  /-- So the guard `enter_joint` allows each such step, after any chain of changes. -/
  changes_are_allowed : ∀ (C : Cluster) l t command c,
    Change (C.members l) c → C.meet (config l) (⟨t, command, some c⟩ :: l)
  /-- Quorums need not meet if one step adds two voters, or exchanges one for another. -/
  two_at_once_fail : ¬Meet ⟨[0, 1, 2], []⟩ ⟨[0, 1, 2, 3, 4], []⟩ ∧ ¬Meet ⟨[0, 1, 2], []⟩ ⟨[0, 1, 3], []⟩
  /-- Nor would they if three of six were a quorum. -/
  three_of_six_fail : ¬∀ Q R : Quorum,
    (List.range 6).countP Q ≥ 3 → (List.range 6).countP R ≥ 3 → ∃ n, Q n ∧ R n
  /-- The theorems are not empty. Three servers elect a leader after a round of pre-votes. The leader commits
  an entry, serves a lease read and enters a joint configuration. A returning server polls, while the premise
  of NonDisruption holds. Later, server 1 wins term 2, and begins with the committed entry. -/
  a_run : ∃ C s p, C.founders = ⟨[0, 1, 2], []⟩ ∧ Reachable C s ∧ s.won 0 1 ∧ s.committed p ∧ p ≠ empty
    ∧ s.leased 0 ∧ s.known 0 p ∧ s.created (⟨1, 0, some ⟨[2, 3, 4], [0, 1, 2]⟩⟩ :: p)
    ∧ (∃ i l, s.polled 2 1 i l) ∧ C.polling ∧ defended C s 1 ∧ ¬s.told 1
    ∧ ∃ s', Reachable C s' ∧ s'.won 0 1 ∧ s'.leased 0 ∧ s'.committed p ∧ s'.won 1 2 ∧ s'.start 2 = p
