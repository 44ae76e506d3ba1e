/** Mutants of the guard of the Meta service. */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const identity: Finder = { by: 'test', file: 'test/meta/access/authenticate.test.js' }
const isolation: Finder = { by: 'test', file: 'test/meta/access/isolation.test.js' }
const guard = 'meta/access/guard.js'
const scope = 'meta/access/caller-scope.js'
const rules = 'meta/access/call-rules.js'

export const access: readonly Mutant[] = [
  mutant('guard: a node that is cut off keeps allowing calls', guard, identity, [
    '!this.#guard.freshness.isFresh() || ',
    '',
  ]),
  mutant('guard: a node refuses without a barrier', guard, identity, [
    'await caller.wait(confirmed)',
    'confirmed.catch(() => {})',
  ]),
  mutant('guard: a session keeps its rights after a revocation', 'meta/access/authenticate.js', identity, [
    'known?.identified.principal.epoch === machine.points.access().epoch',
    'known !== undefined',
  ]),
  mutant("guard: another user's lease is accepted", guard, isolation, ['owner === ownerOf(principal)', 'true']),
  mutant('guard: a lease that is not granted yet is accepted', guard, isolation, [
    'id >= (machine.points.cluster()?.nextChunk ?? 0)',
    'false',
  ]),
  mutant('guard: a hint names a hidden bucket', guard, isolation, ['rights.seesBucket(name)', 'true']),
  mutant('guard: users share commit ids and session ids', guard, isolation, [
    'this.#guard.scopes, ownerOf(principal)',
    "this.#guard.scopes, ''",
  ]),
  mutant('guard: a forged manifest handle is accepted', scope, isolation, [
    'this.#shared.handles.isGenuine(given, opened)',
    'true',
  ]),
  mutant('guard: a copy needs no right on its source', 'meta/access/object-rules.js', isolation, [
    'needs.push(readNeed(copy.fromBucket, copy.fromKey, copy.fromVersionId))',
    'needs.push()',
  ]),
  mutant("guard: a list continues from another user's snapshot", rules, isolation, [
    'scope.ownsCursor(request, request.index)',
    'true',
  ]),
]
