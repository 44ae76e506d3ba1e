/** Mutants of the checks on chunk capabilities (see list.ts). */

import { type Finder, type Mutant, mutant } from './mutant.ts'

const formatTest: Finder = { by: 'test', file: 'test/core/capability/format.test.js' }
const guardTest: Finder = { by: 'test', file: 'test/storage/access/guard.test.js' }
const transfersTest: Finder = { by: 'test', file: 'test/storage/access/transfers.slow.test.js' }
const guard = 'storage/access/chunk-guard.js'

export const capabilities: readonly Mutant[] = [
  mutant('capability: the signature is not compared', 'core/capability/format.js', formatTest, [
    'if (!signer.equal(',
    'if (false && !signer.equal(',
  ]),
  mutant('capability: all nodes have the same key', 'core/capability/keys.js', guardTest, ['utf8(node)', "utf8('')"]),
  mutant('capability: it covers every chunk', guard, guardTest, [' && covers(capability, id)', '']),
  mutant('capability: a reader may write', guard, guardTest, ['(kind === use ||', '(true ||']),
  mutant('capability: it never expires', guard, guardTest, ['expiresMs <= this.verifier.nowMs()', 'false']),
  mutant('capability: the epoch is ignored', guard, guardTest, ['epoch < this.verifier.epoch', 'false']),
  mutant('capability: the cache does not compare the bytes', 'storage/access/verifier.js', guardTest, [
    'this.#crypto.equal(known.bytes, bytes)',
    'true',
  ]),
  mutant('capability: any certificate gets keys', 'meta/capability/node-streams.js', guardTest, [
    "identity?.role === 'storage'",
    'identity !== undefined',
  ]),
  mutant('capability: streamed puts are not checked', 'storage/rpc/chunk-stream.js', transfersTest, [
    'access?.guard.checkPut(message, access.caller);',
    '',
  ]),
  mutant('capability: GetChunk is not checked', 'storage/storage.js', transfersTest, [
    'this.#guard?.checkGet(request, context);',
    '',
  ]),
  mutant('capability: PutChunk is not checked', 'storage/storage.js', transfersTest, [
    'this.#guard?.checkPut(request.begin, context);',
    '',
  ]),
  mutant('capability: queued gets outlive a revocation', 'storage/rpc/chunk-stream.js', transfersTest, [
    'askedMs, recheck,',
    'askedMs, recheck: undefined,',
  ]),
]
