/** Returns a view of `target` with other members. Its remaining methods still act on `target` itself. */
export function overriding<T extends object>(target: T, overrides: Partial<T>): T {
  return new Proxy(target, {
    get(_, name) {
      const member = overrides[name as keyof T] ?? target[name as keyof T];
      return typeof member === "function" ? member.bind(target) : member;
    },
  });
}
