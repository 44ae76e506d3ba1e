/** Random histories of one register, for testing linearizability checkers. */

import type { Prng } from '../../../src/base/prng.ts'
import {
  emptyRegister,
  type Operation,
  type RegisterOp,
  type RegisterResult,
  stepRegister,
} from '../../../src/sim/check/register.ts'

export function done(call: number, end: number, op: RegisterOp, result: RegisterResult, key = 'k'): Operation {
  return { client: `c${call}`, key, op, call, return: end, result }
}

export function unknown(call: number, op: RegisterOp, key = 'k'): Operation {
  return { client: `c${call}`, key, op, call, return: undefined, result: undefined }
}

/** A history that a real register could have given: operations take effect at one moment between call and return. */
export function legalHistory(prng: Prng, count = 2 + prng.below(6)): Operation[] {
  let state = emptyRegister
  const history: Operation[] = []
  for (let i = 0; i < count; i++) {
    const moment = i * 10
    const op = drawOp(prng, i)
    const result = resultOf(state, op, i + 1)
    const next = stepRegister(state, op, result)
    if (next === undefined) throw new Error('the register answers itself')
    const lost = prng.chance(0.15)
    if (!lost || prng.chance(0.5)) state = next
    const call = moment - prng.below(25)
    const told = prng.chance(0.6) ? result : { ...result, version: undefined }
    history.push(lost ? { ...unknown(call, op), client: `c${i}` } : done(call, moment + prng.below(25), op, told))
  }
  return history
}

function drawOp(prng: Prng, i: number): RegisterOp {
  const value = `v${prng.chance(0.8) ? i : prng.below(3)}`
  const kind = prng.below(5)
  if (kind === 0) return { kind: 'delete' }
  if (kind === 1) return { kind: 'cas', onValue: `v${prng.below(4)}`, value }
  if (kind === 2) return { kind: 'cas', onVersion: prng.below(4), value }
  return kind === 3 ? { kind: 'get' } : { kind: 'put', value }
}

function resultOf(state: typeof emptyRegister, op: RegisterOp, version: number): RegisterResult {
  if (op.kind === 'get') return { ok: true, value: state.value, version: state.version }
  const result = { ok: true, version }
  return stepRegister(state, op, result) === undefined ? { ok: false } : result
}

/** One answer is changed, or one operation moved in time. */
export function mutate(prng: Prng, history: readonly Operation[]): Operation[] {
  const position = prng.below(history.length)
  return history.map((operation, i) => {
    if (i !== position || operation.result === undefined || operation.return === undefined) return operation
    const { result } = operation
    const change = prng.below(4)
    if (change === 0) return { ...operation, result: { ...result, ok: !result.ok } }
    if (change === 1) return { ...operation, result: { ...result, version: prng.below(8) } }
    if (change === 2) return { ...operation, result: { ...result, value: `v${prng.below(4)}` } }
    const by = prng.below(60) - 30
    return { ...operation, call: operation.call + by, return: operation.return + by }
  })
}
