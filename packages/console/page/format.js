/** @param {number} bytes */
export function size(bytes) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  const power = Math.min(units.length - 1, Math.max(0, Math.floor(Math.log2(Math.max(1, bytes)) / 10)))
  return `${trim(bytes / 1024 ** power)} ${units[power]}`
}

/** 12,400 becomes 12.4k. @param {number} value */
export function count(value) {
  if (value < 1_000) return trim(value)
  return value < 1_000_000 ? `${trim(value / 1_000)}k` : `${trim(value / 1_000_000)}M`
}

/** @param {number} share from 0 to 1 */
export function percent(share) {
  return `${Math.round(100 * share)} %`
}

/** @param {number} ms */
export function duration(ms) {
  if (ms < 1_000) return `${Math.round(ms)} ms`
  const seconds = Math.round(ms / 1_000)
  if (seconds < 90) return `${seconds} s`
  if (seconds < 5_400) return `${Math.round(seconds / 60)} min`
  return seconds < 172_800 ? `${Math.round(seconds / 3_600)} h` : `${Math.round(seconds / 86_400)} d`
}

/**
 * A name of a node in a few characters. Names in Kubernetes have the same beginning and the same domain.
 *
 * @param {string} name
 * @param {number} length
 */
export function shortName(name, length) {
  const host = /^[\d.]+$/.test(name) ? name : (name.split('.')[0] ?? name)
  return host.length > length ? `…${host.slice(1 - length)}` : host
}

/** The name of an actor, such as `office node /user/$5`. @param {string} path @param {string | undefined} label */
export function actorName(path, label) {
  return label === undefined ? path : `${label} ${path}`
}

/** The time of day. @param {number} ms by the wall clock */
export function time(ms) {
  return new Date(ms).toLocaleTimeString(undefined, { hour12: false })
}

/** @param {number} value */
function trim(value) {
  return value < 10 && !Number.isInteger(value) ? value.toFixed(1) : String(Math.round(value))
}
