/**
 * The register model and history format that the linearizability checkers share.
 *
 * A history is a list of operations, from the simulator or from real processes. Each key is one register. A version
 * identifies a write of its key and increases with each write. It may be a log index or a counter.
 * Invariant: `stepRegister` is deterministic. A state and an operation give one next state, or none if illegal.
 */

/** What a client asked of one key. */
export type RegisterOp =
  | { readonly kind: 'get' }
  | { readonly kind: 'put'; readonly value: string }
  /** Writes only if the key has this version (0: is absent), or this value. */
  | { readonly kind: 'cas'; readonly onVersion?: number; readonly onValue?: string; readonly value: string }
  /** Removes the key, if it has this version; answers ok false when it was absent or had another one. */
  | { readonly kind: 'delete'; readonly onVersion?: number }

/** The response. A put reports the version it created, a get the current value (undefined if absent). */
export interface RegisterResult {
  /** False only for a conditional write whose condition did not hold, or a delete of nothing. */
  readonly ok: boolean
  readonly value?: string | undefined
  /** Undefined when the answer did not say. */
  readonly version?: number | undefined
}

export interface Operation {
  readonly client: string
  readonly key: string
  readonly op: RegisterOp
  readonly call: number
  /** Undefined: the outcome is unknown; the operation may take effect at any later time, or never. */
  readonly return: number | undefined
  readonly result: RegisterResult | undefined
}

/**
 * Register state. `version` is undefined if the newest write was never answered. It is then above `floor`, the highest
 * earlier version known.
 */
export interface RegisterState {
  readonly value: string | undefined
  readonly version: number | undefined
  readonly floor: number
}

export const emptyRegister: RegisterState = { value: undefined, version: 0, floor: 0 }

/** A key for the state: equal states have equal keys. */
export function registerName(state: RegisterState): string {
  return `${state.value === undefined ? '-' : `=${state.value}`}|${state.version ?? '?'}|${state.floor}`
}

function written(
  state: RegisterState,
  value: string | undefined,
  version: number | undefined,
): RegisterState | undefined {
  if (version !== undefined && version <= state.floor) return undefined
  return { value, version, floor: version ?? state.floor }
}

function read(state: RegisterState, result: RegisterResult): RegisterState | undefined {
  if (result.value !== state.value) return undefined
  const { version } = result
  if (version === undefined || version === state.version) return state
  // For an absent key, some stores report version 0 and others the version of the delete.
  if (state.value === undefined && version === 0) return state
  if (state.version !== undefined || version <= state.floor) return undefined
  return { value: state.value, version, floor: version }
}

interface Condition {
  readonly onVersion?: number
  readonly onValue?: string
}

/** The state in which the condition holds, undefined when it cannot. */
function conditionHolds(state: RegisterState, op: Condition): RegisterState | undefined {
  if (op.onValue !== undefined && op.onValue !== state.value) return undefined
  const { onVersion } = op
  if (onVersion === undefined) return state
  if (state.value === undefined) return onVersion === 0 ? state : undefined
  if (onVersion === 0) return undefined
  if (state.version !== undefined) return state.version === onVersion ? state : undefined
  return onVersion > state.floor ? { ...state, version: onVersion, floor: onVersion } : undefined
}

/** True when the condition may not hold. */
function conditionMayFail(state: RegisterState, op: Condition): boolean {
  const held = conditionHolds(state, op)
  return held === undefined || (state.version === undefined && op.onVersion !== undefined)
}

/** The state after the operation runs in `state` with that result (undefined: any). Undefined if illegal. */
export function stepRegister(
  state: RegisterState,
  op: RegisterOp,
  result: RegisterResult | undefined,
): RegisterState | undefined {
  switch (op.kind) {
    case 'get':
      return result === undefined ? state : read(state, result)
    case 'put':
      return result?.ok === false ? undefined : written(state, op.value, result?.version)
    case 'cas': {
      if (result?.ok === false) return conditionMayFail(state, op) ? state : undefined
      const held = conditionHolds(state, op)
      // An unknown outcome whose condition does not hold has done nothing.
      if (held === undefined) return result === undefined ? state : undefined
      return written(held, op.value, result?.version)
    }
    case 'delete': {
      if (result?.ok === false) return state.value === undefined || conditionMayFail(state, op) ? state : undefined
      const held = state.value === undefined ? undefined : conditionHolds(state, op)
      if (held === undefined) return result === undefined ? state : undefined
      return written(held, undefined, result?.version)
    }
  }
}

export function describeOperation(operation: Operation): string {
  const { client, key, op, result } = operation
  const what =
    op.kind === 'get'
      ? 'get'
      : op.kind === 'delete'
        ? `delete${op.onVersion === undefined ? '' : ` @${op.onVersion}`}`
        : op.kind === 'put'
          ? `put ${op.value}`
          : `cas ${op.onVersion === undefined ? `=${op.onValue}` : `@${op.onVersion}`} ${op.value}`
  const told =
    result === undefined
      ? 'unknown'
      : `${result.ok ? 'ok' : 'refused'}${'value' in result ? ` ${result.value ?? 'nothing'}` : ''}${result.version === undefined ? '' : ` @${result.version}`}`
  return `[${operation.call}..${operation.return ?? ''}] ${client} ${key}: ${what} -> ${told}`
}
