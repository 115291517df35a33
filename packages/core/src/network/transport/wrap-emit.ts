type Emit = (event: string | symbol, ...args: unknown[]) => boolean

/**
 * Lets a function see each event of an application's server before its listeners do. The wrapper stays, since another library may
 * wrap it in turn. Instrumentation that patches the prototype is called even if it is enabled later.
 *
 * @param around calls `emit` to pass the event on
 */
export function wrapEmit(
  server: { emit(event: never, ...args: never[]): boolean },
  around: (event: string | symbol, args: unknown[], emit: () => boolean) => boolean,
): void {
  const target = server as { emit: Emit }
  const own = Object.hasOwn(target, 'emit') ? target.emit : null
  target.emit = (event, ...args) =>
    around(event, args, () => (own ?? (Object.getPrototypeOf(target).emit as Emit)).call(target, event, ...args))
}
