export const findHotels = async (city: string) =>
  (await fetch(`${process.env.SERVICES}/hotels/${city}`, { method: "POST" })).text();

export async function pay(hotel: string, { idempotencyKey = "" } = {}) {
  return (
    await fetch(`${process.env.SERVICES}/pay/${hotel}`, { method: "POST", headers: { key: idempotencyKey } })
  ).text();
}
