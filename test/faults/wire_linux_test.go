//go:build e2e

package faults

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// cut drops packets from one address to another. It drops one of oneIn packets at random; 1 means all.
type cut struct {
	from, to netip.Addr
	oneIn    uint32
	above    uint16 // only packets with more bytes are dropped
}

// sever replaces all cuts with these. Without arguments it repairs the network.
func sever(cuts ...cut) error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	c.FlushRuleset()
	table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyIPv4, Name: "faults"})
	chain := c.AddChain(&nftables.Chain{
		Name: "input", Table: table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	for _, cut := range cuts {
		from, to := cut.from.As4(), cut.to.As4()
		c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 12, Len: 4}, // source of an IPv4 packet
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: from[:]},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 16, Len: 4}, // destination
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: to[:]},
			&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: 2, Len: 2}, // length
			&expr.Cmp{Op: expr.CmpOpGt, Register: 1, Data: binaryutil.BigEndian.PutUint16(cut.above)},
			&expr.Numgen{Register: 1, Modulus: cut.oneIn, Type: 1}, // NFT_NG_RANDOM
			&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binaryutil.NativeEndian.PutUint32(0)},
			&expr.Verdict{Kind: expr.VerdictDrop},
		}})
	}
	return c.Flush()
}
